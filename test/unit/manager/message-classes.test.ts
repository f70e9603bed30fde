/** Express finds its prototypes on requests and responses, and has none to change. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, test } from '@jest/globals';
import express from 'express';
import { messageClassesOf } from '../../../src/manager/api/message-classes.ts';

test("a request and its response keep their prototypes, and have Express's methods and the app's settings", async () => {
  const app = express().set('json spaces', 1);
  let born: unknown[] = [];
  app.get('/here', (request, response) => {
    response.json([request.path, ...[request, response].map((each, i) => Object.getPrototypeOf(each) === born[i])]);
  });
  const server = createServer(messageClassesOf(app), (request, response) => {
    born = [Object.getPrototypeOf(request), Object.getPrototypeOf(response)];
    app(request, response);
  }).listen(0, '127.0.0.1');
  try {
    await once(server, 'listening');
    const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/here`);
    expect(await response.text()).toBe('[\n "/here",\n true,\n true\n]');
  } finally {
    server.close().closeAllConnections();
  }
});
