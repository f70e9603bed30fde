import { expect, test } from '@jest/globals';
import { runInNewContext } from 'node:vm';
import { isObjectNotArray, isPlainObject } from '../../../../src/util/values/objects.ts';

class Thing {
  readonly a = 1;
}

test.each<[what: string, value: unknown, isPlain: boolean, isObject: boolean]>([
  ['a literal', { a: 1 }, true, true],
  ['an object without a prototype', Object.create(null), true, true],
  ['a literal of another realm', runInNewContext('({ a: 1 })'), true, true],
  ['an instance of a class', new Thing(), false, true],
  ['a Map', new Map(), false, true],
  ['a Date of another realm', runInNewContext('new Date()'), false, true],
  ['an array', [], false, false],
  ['an array of another realm', runInNewContext('[]'), false, false],
  ['null', null, false, false],
  ['a function', () => 1, false, false],
  ['a text', 'x', false, false],
])(
  'isPlainObject accepts only plain objects, and isObjectNotArray any object but an array: %s',
  (_what, value, isPlain, isObject) => {
    expect([isPlainObject(value), isObjectNotArray(value)]).toEqual([isPlain, isObject]);
  },
);
