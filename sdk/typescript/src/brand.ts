// Markers by which several loaded copies of the package recognize each other's classes and objects.

/** An object with this property is digested (digest.ts) as the value of the property. */
export const DIGESTED = Symbol.for("troupe.digested");

/**
 * Gives a class its name, which a minifier would change, and makes `instanceof` hold for instances that another copy
 * of the package has made.
 */
export function brand(type: { prototype: object }, name: string): void {
  const mark = Symbol.for(`troupe.${name}`);
  Object.defineProperty(type, "name", { value: name });
  Object.defineProperty(type.prototype, mark, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === "object" && value !== null && mark in value;
    },
  });
}
