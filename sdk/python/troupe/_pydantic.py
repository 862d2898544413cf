"""Everything that the package knows about Pydantic v2. Pydantic is only imported after the user's code has done so.

A model's validators run once, on input: the payload of a command or query. Stored events, snapshots and replies are
rebuilt without them, so history stays readable when a constraint is tightened, and no validator changes it.
"""
import dataclasses
import functools
import importlib
import ipaddress
from collections.abc import Callable, Iterator
from datetime import date, datetime
from typing import Annotated, Any, NamedTuple, get_args, get_origin

from ._errors import Invalid

MARK = "__pydantic_fields_set__"  # an attribute of every model class
_SAME_AS = {"EmailStr": str, "AwareDatetime": datetime, "PastDatetime": datetime, "FutureDatetime": datetime,
            "PastDate": date, "FutureDate": date, "JsonValue": Any}
_ADDRESSES: dict[str, Any] = {"IPvAnyAddress": ipaddress.ip_address, "IPvAnyNetwork": ipaddress.ip_network,
                              "IPvAnyInterface": ipaddress.ip_interface}
_DECODING = {"Json": "use the type that the text contains", "EncodedBytes": "use bytes, which are written as base64",
             "EncodedStr": "use str"}
_DECORATORS = ("validators", "field_validators", "root_validators", "model_validators", "field_serializers",
               "model_serializers", "computed_fields")


class Field(NamedTuple):
    name: str
    key: str  # in JSON
    input_key: str  # for model_validate
    hint: Any
    default: Any  # or dataclasses.MISSING, as is the factory
    default_factory: Any


class Leaf(NamedTuple):
    """One of Pydantic's field types: the hint that it is written as, and the conversions from and to that."""

    hint: Any
    decode: Callable[[Any], Any] | None = None
    encode: Callable[[Any], Any] | None = None
    is_secret: bool = False
    format: str = ""  # It tells the deploy check that not every text can be read.


def _library() -> Any:
    return importlib.import_module("pydantic")


def is_ours(value: object) -> bool:
    """Whether Pydantic itself defines this class, function or alias."""
    return str(getattr(value, "__module__", "")).partition(".")[0] in ("pydantic", "pydantic_core", "annotated_types")


def is_model(cls: object) -> bool:
    return isinstance(cls, type) and not get_origin(cls) and hasattr(cls, MARK)


def is_root(cls: object) -> bool:
    return bool(getattr(cls, "__pydantic_root_model__", False))


def is_frozen(cls: Any) -> bool:
    return bool(cls.model_config.get("frozen"))


def keeps_enum_values(cls: Any) -> bool:
    return is_model(cls) and bool(cls.model_config.get("use_enum_values"))


def reject_v1(cls: object, where: str) -> None:
    if isinstance(cls, type) and hasattr(cls, "__config__") and any(map(is_ours, cls.__mro__)):
        raise TypeError(f"{where}: {cls.__name__} is a model of Pydantic v1; only Pydantic v2 is supported, so "
                        "upgrade it and import BaseModel from pydantic, or use a data class")


def reject_decoding(notes: Any, where: str) -> None:
    """The worker validates what a client has validated already, so these would decode a value twice."""
    for note in notes:
        cls = note if isinstance(note, type) else type(note)
        if is_ours(cls) and cls.__name__ in _DECODING:
            raise TypeError(f"{where}: Pydantic's {cls.__name__} is not supported; {_DECODING[cls.__name__]}")


def _alias_of(info: Any, where: str) -> str | None:
    alias = info.validation_alias
    found = next((one for one in getattr(alias, "choices", [alias]) if isinstance(one, str)), None)
    if alias is not None and found is None:
        raise TypeError(f"{where}: AliasPath is not supported; use a nested model")
    return found


def fields_of(cls: Any) -> list[Field]:
    """Raises TypeError if the model cannot be declared."""
    title, config = cls.__name__, cls.model_config
    if is_ours(cls) and not is_root(cls):
        raise TypeError(f"{title} has no fields of its own; name a subclass in the hint")
    if config.get("extra") == "allow":
        raise TypeError(f'{title}: extra="allow" is not supported, since every field must be declared; keep further '
                        "values in a field of type dict[str, Any]")
    if hasattr(cls, "__table__"):
        raise TypeError(f"{title} is a table of an ORM; use a model without table=True")
    try:
        cls.model_rebuild()
    except NameError as error:
        raise TypeError(f"{title}: {str(error).splitlines()[0]}; define it, or call {title}.model_rebuild()") from None
    fields: dict[str, Field] = {}
    for name, info in cls.model_fields.items():
        reject_decoding(info.metadata, f"{title}.{name}")
        alias = _alias_of(info, f"{title}.{name}")
        key = alias or info.serialization_alias or name
        if key in fields:
            raise TypeError(f"{title}.{name}: {fields[key].name} has the same name in JSON, {key!r}")
        has_value = not info.is_required() and info.default_factory is None
        fields[key] = Field(name, key, alias if alias and config.get("validate_by_alias", True) else name,
                            info.annotation, info.default if has_value else dataclasses.MISSING,
                            info.default_factory or dataclasses.MISSING)
    return list(fields.values())


def check_storable(cls: Any) -> None:
    """Raises TypeError if an instance holds something that an event, a snapshot or a reply would lose."""
    for name in cls.__private_attributes__:
        raise TypeError(f"{cls.__name__}.{name}: a private attribute would be lost when the model is stored or sent; "
                        "make it a field or a property")
    for name, info in cls.model_fields.items():
        if info.exclude or getattr(info, "exclude_if", None):
            raise TypeError(f"{cls.__name__}.{name}: an excluded field would be lost when the model is stored or sent; "
                            "remove exclude, or use a model without this field")


def _setter(cls: Any, name: str) -> Callable[[Any, Any], None]:
    """Returns a function that assigns to a slot of an instance, without the model's own __setattr__."""
    slot = next((vars(base)[name] for base in cls.__mro__ if name in vars(base)), None)
    return getattr(slot, "__set__", lambda instance, value: object.__setattr__(instance, name, value))


class Constructor:
    """Makes instances of a model from their fields, by their names, and runs none of the user's code."""

    def __init__(self, cls: Any) -> None:
        self._infos = cls.model_fields
        new, has_extra = object.__new__, not is_root(cls)
        set_fields, set_given, set_extra, set_private = (
            _setter(cls, name) for name in ("__dict__", MARK, "__pydantic_extra__", "__pydantic_private__"))

        def from_fields(values: dict[str, Any]) -> Any:
            """Takes ownership of a dict that has all fields in their order."""
            instance = new(cls)
            set_fields(instance, values)
            set_given(instance, {*values})
            if has_extra:
                set_extra(instance, None)
                set_private(instance, None)
            return instance
        self.from_fields = from_fields

    def __call__(self, /, **values: Any) -> Any:
        return self.from_fields({name: values[name] if name in values else info.get_default(call_default_factory=True)
                                 for name, info in self._infos.items()})


def validating_base(cls: Any) -> Any:
    """The Pydantic data class whose __init__ makes the instances of a data class, or None."""
    init = next(base for base in cls.__mro__ if "__init__" in vars(base))
    return init if "__pydantic_fields__" in vars(init) else None


def by_names(cls: Any) -> Any:
    """The constructor of a data class, for the names of its fields. Pydantic's data classes go by their aliases."""
    if not (init := validating_base(cls)):
        return cls
    if not getattr(init, "__pydantic_complete__", True):
        _library().dataclasses.rebuild_dataclass(init, raise_errors=False)
    config = getattr(init, "__pydantic_config__", {})
    if config.get("populate_by_name") or config.get("validate_by_name"):
        return cls
    aliases = {name: _alias_of(info, f"{cls.__name__}.{name}") for name, info in init.__pydantic_fields__.items()}
    if not any(aliases.values()):
        return cls
    return lambda **values: cls(**{aliases.get(name) or name: value for name, value in values.items()})


def validator(hint: Any) -> Callable[[Any], Any]:
    """Returns a function that runs Pydantic's validation, and raises Invalid with the path of the first error."""
    run = hint.model_validate if is_model(hint) else _library().TypeAdapter(hint).validate_python
    if is_model(hint) and is_ours(run) and hint.__pydantic_complete__:  # Unless overridden, it only passes the call on.
        run = hint.__pydantic_validator__.validate_python
    failure = _library().ValidationError

    def validate(value: Any) -> Any:
        try:
            return run(value, strict=False)  # The codec has checked the types, and gives objects as dicts.
        except failure as error:
            first = error.errors()[0]
            raise Invalid(first["msg"].removeprefix("Value error, "), _path(first["loc"], value)) from None
    return validate


def _path(location: tuple[Any, ...], value: Any) -> str:
    """Pydantic's location also names the members of unions, which are no part of the payload."""
    path = ""
    for number, part in enumerate(location, 1):
        if isinstance(value, dict) and part in value or isinstance(value, (list, tuple)) and part in range(len(value)):
            inner = value[part]
            is_tag = isinstance(value, dict) and number < len(location) and part in value.values() and (
                location[number] in value)
            if not is_tag:
                path, value = path + (f".{part:.64}" if isinstance(part, str) else f"[{part}]"), inner
    return path


def leaf(hint: Any) -> Leaf | None:
    """None unless the hint is one of Pydantic's own field types, and is supported."""
    name = getattr(hint, "__name__", "")
    if not is_ours(hint) or get_origin(hint):
        return None
    if name in _SAME_AS:
        return Leaf(_SAME_AS[name])
    if name in _ADDRESSES:
        return Leaf(str, _ADDRESSES[name], lambda value: str(_ADDRESSES[name](value)), format="ip")
    if name in ("SecretStr", "SecretBytes"):
        return Leaf(str if name == "SecretStr" else bytes, hint, _reveal, is_secret=True)
    if name.endswith(("Url", "Dsn")):
        return Leaf(str, functools.partial(_url, hint), _url_text, format="uri")
    return None


def _reveal(value: Any) -> Any:
    return value.get_secret_value() if hasattr(value, "get_secret_value") else value


def _url(cls: Any, text: str) -> Any:
    try:
        return cls(text)
    except ValueError:  # It was stored under a wider hint.
        return _library().AnyUrl(text)


def _url_text(value: Any) -> Any:
    return str(value) if hasattr(value, "unicode_string") else value


def dump(model: Any) -> Any:
    """The JSON value that Pydantic makes of a model, for a receiver that is not an aggregate of this program."""
    parts = [model.model_dump()]
    for part in parts:
        if hasattr(part, "get_secret_value"):
            raise Invalid(f"{type(model).__name__} holds a {type(part).__name__}, which would be sent as asterisks")
        if isinstance(part, (dict, frozendict, list, tuple, set, frozenset)):
            parts += part.values() if isinstance(part, (dict, frozendict)) else part
    return model.model_dump(mode="json", by_alias=True)


def definition(cls: Any) -> Iterator[object]:
    """All that decides what constructing or dumping a model gives, for the digest of the code that uses it."""
    cls.model_rebuild(raise_errors=False)
    yield sorted((name, value) for name, value in cls.model_config.items() if "json_schema" not in name)
    for name, info in cls.model_fields.items():
        yield name, _settings(info)
    for one in _decorators(cls):
        yield one.func, getattr(one.info, "fields", ()), getattr(one.info, "mode", "")
    yield vars(cls).get("model_post_init")
    yield [(name, one.default, one.default_factory) for name, one in cls.__private_attributes__.items()]


def hooks_of(cls: Any) -> list[Any]:
    """The functions of a model that Pydantic calls itself: validators, serializers and the like."""
    return [vars(cls).get("model_post_init"), *(getattr(one.func, "__func__", one.func) for one in _decorators(cls))]


def _decorators(cls: Any) -> list[Any]:
    return [one for kind in _DECORATORS for one in getattr(cls.__pydantic_decorators__, kind).values()]


def _settings(note: Any) -> object:
    """A hint or one of its annotations, without titles and descriptions."""
    if get_origin(note):
        return get_origin(note) is Annotated or get_origin(note), *map(_settings, get_args(note))
    if isinstance(note, _library().fields.FieldInfo):
        return (_settings(note.annotation), *map(_settings, note.metadata), note.default, note.default_factory,
                note.validation_alias, note.serialization_alias, note.validate_default, note.exclude, note.frozen)
    if is_ours(type(note)) and not isinstance(note, type) and not dataclasses.is_dataclass(note):
        return type(note), sorted(getattr(note, "__dict__", {}).items())
    return getattr(note, "__name__", "") if is_ours(note) and not dataclasses.is_dataclass(note) else (
        _settings(note.__value__) if type(note).__name__ == "TypeAliasType" else note)
