/** An error class defined in both languages keeps its fields through serialization, whichever side threw it. */
import { expect, test } from '@jest/globals';
import { Celeriac } from '../../../src/index.ts';
import { toWireException } from '../../../src/protocol/exceptions.ts';

class OutOfStock extends Error {
  readonly sku: string;
  readonly left: number;
  constructor(sku: string, left: number) {
    super(`${sku}: ${left} left`);
    this.sku = sku;
    this.left = left;
  }
}

class HttpError extends Error {
  readonly status: number;
  constructor(message: string, status = 500, options?: ErrorOptions) {
    super(message, options);
    this.status = status;
  }
}

class Plain extends Error {}

class Wrapped extends Error {
  constructor({ id }: { id: number }) {
    super(`wrapped ${id}`);
  }
}

const app = new Celeriac('shop');
app.errorClass('shop.errors.OutOfStock', OutOfStock);
app.errorClass('shop.errors.HttpError', HttpError);
app.errorClass('shop.errors.Plain', Plain);
app.errorClass('Wrapped', Wrapped);

test.each<[Error, string, unknown[], string | null]>([
  [new OutOfStock('socks', 3), 'OutOfStock', ['socks', 3], 'shop.errors'],
  [new HttpError('gone', 410), 'HttpError', ['gone', 410], 'shop.errors'],
  [new Plain('as it is'), 'Plain', ['as it is'], 'shop.errors'],
  [new Wrapped({ id: 7 }), 'Wrapped', ['wrapped 7'], null],
  [new (class Other extends OutOfStock {})('socks', 3), 'Other', ['socks: 3 left'], 'celeriac.errors'],
])('%s is stored with its registered name and constructor arguments', (error, type, message, module) => {
  expect(toWireException(error)).toEqual({ exc_type: type, exc_message: message, exc_module: module });
});

test('a restored error has its original class and fields', () => {
  const error = app.errors.restore(toWireException(new OutOfStock('socks', 3)));
  expect(error).toBeInstanceOf(OutOfStock);
  expect(error).toMatchObject({ sku: 'socks', left: 3, message: 'socks: 3 left' });
});

test.each([[[Plain]], [[Plain, 'shop.errors.Plain']], [['shop.errors.Plain']]])(
  'errorClass says what it needs when it gets %p',
  (args) => {
    const register = (): void => app.errorClass(...(args as unknown as Parameters<Celeriac['errorClass']>));
    expect(register).toThrow("app.errorClass('shop.errors.OutOfStock', OutOfStock)");
  },
);
