/** Serves Swagger UI at `/docs`. The build copies its files next to this module (scripts/build/main.mjs). */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import express, { Router, type Request, type Response } from 'express';

const FILES = join(import.meta.dirname, 'swagger-ui');

const HTML = `<!doctype html>
<html lang="en">
<head><meta charset="utf-8"><title>celeriac job manager</title><link rel="stylesheet" href="docs/swagger-ui.css"></head>
<body><div id="page"></div><script src="docs/swagger-ui-bundle.js"></script><script src="docs/start.js"></script></body>
</html>
`;

const START = `SwaggerUIBundle({ url: 'openapi.json', dom_id: '#page', validatorUrl: null });\n`;

export function pageRoutes(): Router {
  const router = Router();
  router.get('/docs', (request: Request, response: Response) => {
    // Redirect `/docs/` to `/docs`. The page refers to its assets as `docs/...`, which the browser would resolve to
    // `/docs/docs/...` after a trailing slash.
    if (request.path.endsWith('/')) response.redirect(308, `${request.baseUrl}/docs`);
    else if (existsSync(FILES)) response.type('html').send(HTML);
    else
      response
        .type('text')
        .send('This page requires a build (npm run build). The OpenAPI document is at openapi.json.\n');
  });
  router.get('/docs/start.js', (_request: Request, response: Response) => void response.type('js').send(START));
  router.use('/docs', express.static(FILES, { index: false, fallthrough: true }));
  return router;
}
