/** Lets a program send a string as one of the Python types that it receives as strings. */
import { describe } from './encodable.ts';
import { PlainDate, PlainTime, Uuid } from './typed-values.ts';

/** A string that Python receives as an object of this type. A task in TypeScript receives the string. */
export interface PythonValue<Type extends 'UUID' | 'date' | 'time' = 'UUID' | 'date' | 'time'> {
  /** The name of Python's class. */
  readonly pythonType: Type;
  /** Returns the string, as Python writes it. */
  toString(): string;
}

/**
 * Makes a value that Python receives as a `uuid.UUID`: `return pythonUuid(row.id)`.
 * @throws DecodeError if Python's `UUID()` would reject the string
 */
export function pythonUuid(text: string): PythonValue<'UUID'> {
  return new Uuid(checked('pythonUuid', text));
}

/**
 * Makes a value that Python receives as a `datetime.date`: `pythonDate('2026-01-02')`.
 * @throws DecodeError if the string is not an ISO 8601 date
 */
export function pythonDate(text: string): PythonValue<'date'> {
  return PlainDate.from(checked('pythonDate', text));
}

/**
 * Makes a value that Python receives as a `datetime.time`: `pythonTime('09:30:00')`.
 * @throws DecodeError if the string is not an ISO 8601 time
 */
export function pythonTime(text: string): PythonValue<'time'> {
  return new PlainTime(checked('pythonTime', text));
}

/** A `Date` is refused too, because its day depends on a time zone. */
function checked(name: string, text: unknown): string {
  if (typeof text === 'string') return text;
  throw new TypeError(`${name}() takes a string, not ${text === null || text === undefined ? text : describe(text)}`);
}

/** The type in which a value arrives: with a string for each `PythonValue`. */
export type AsText<Value> = Value extends PythonValue
  ? string
  : Value extends Date | Uint8Array | ((...args: never[]) => unknown)
    ? Value
    : { [Key in keyof Value]: AsText<Value[Key]> };
