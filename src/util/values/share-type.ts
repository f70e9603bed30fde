/** Makes `instanceof` also match the instances that another copy of celeriac has created. */
export function shareType(type: abstract new (...args: never[]) => object, name: string): void {
  const brand = Symbol.for(`celeriac.value.${name}`);
  Object.defineProperty(type.prototype, brand, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      // A user's subclass inherits this method, and `this` is then the subclass. Use the standard prototype check for
      // it. Otherwise every instance of the base type would count as an instance of the subclass.
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === 'object' && value !== null && brand in value;
    },
  });
}
