import { runInNewContext } from 'node:vm';
import { expect, test } from '@jest/globals';
import { hasPrivateMembers } from '../../../../src/util/values/private-members.ts';

// The sources are text, because a compiler would drop their comments.
test.each([
  ['class { #client; }', true],
  ['class { static #count = 0; }', false],
  ['class { run() { return new (class { #inner; })(); } }', false],
  ['class extends Object { #id; run() { return super.toString(); } }', true],
  ['class{constructor(){o(this,t,0)}run(){return a(this,t)}}', true],
  ['class{constructor(){p(this,"id",0)}run(){return f.call(this,t)}}', false],
  ['class { #id; run() { return `${this.#id}`; } }', true],
  ['class { run() { return secrets.get(this); } }', true],
  ['class { run() { return __privateGet(this, _id); } }', true],
  ['class { run() { /* was: this.#client.send() */ } }', false],
  ['class { run() { // secrets.get(this)\n } }', false],
  ['class { run() { return ["this.#x", `{ #y ${1} }`, /.#z/]; } }', false],
])('%s has private members: %s', (source, expected) => {
  expect(hasPrivateMembers(runInNewContext(`(${source})`))).toBe(expected);
});
