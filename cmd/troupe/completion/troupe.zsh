#compdef troupe trouped
# Completes troupe and trouped in zsh, with the words that `troupe __complete` prints.
_troupe() {
	local word found code
	local -a typed whole open match mbegin mend
	for word in "${(@Q)words[1,CURRENT-1]}"; do
		[[ $word == (#b)\$(\{|)([[:IDENT:]]##)(\}|) ]] && word=${(P)match[2]}
		typed+=("${word/#\~\//$HOME/}")
	done
	found=$("${typed[1]%d}" __complete "${typed[@]}" "${(Q)PREFIX}" 2> /dev/null)
	code=$?
	# _describe reads WORD:DESCRIPTION, in which a backslash escapes the next character.
	for word in ${(f)found}; do
		found=${${${word%%$'\t'*}//\\/\\\\}//:/\\:}
		[[ $found == */ ]] && open+=($found) || whole+=("$found${${word#*$'\t'}:+:${word#*$'\t'}}")
	done
	_describe troupe whole -- open -S '' && return
	((code == 10)) && { compset -P '--*='; _files }
}
# Zsh runs this file as the function if it is in $fpath, and else it is sourced.
if [[ $funcstack[1] == _troupe ]]; then _troupe "$@"; else compdef _troupe troupe trouped; fi
