/**
 * Requests and responses that are Express's from their birth. Express gives each one another prototype, and after that V8 finds
 * none of its properties quickly, in Node's own code neither. Setting the prototype that it has already changes nothing.
 */
import { IncomingMessage, ServerResponse, type ServerOptions } from 'node:http';
import type { Express } from 'express';

/** For the server of this application. It can still be served by any other. */
export function messageClassesOf(app: Express): Pick<ServerOptions, 'IncomingMessage' | 'ServerResponse'> {
  class ApiRequest extends IncomingMessage {}
  class ApiResponse<Request extends IncomingMessage> extends ServerResponse<Request> {}
  app.request = Object.setPrototypeOf(ApiRequest.prototype, app.request) as Express['request'];
  app.response = Object.setPrototypeOf(ApiResponse.prototype, app.response) as Express['response'];
  return { IncomingMessage: ApiRequest, ServerResponse: ApiResponse };
}
