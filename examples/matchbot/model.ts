/** A small stand-in for OpenAI's embeddings: a real model, which runs here. */
import type { AddressInfo } from 'node:net';
import express from 'express';
import { loadModel } from './embeddings/embed.ts';
import { HOST, PORT } from './listen.ts';

let loading: ReturnType<typeof loadModel> | undefined;
/** Loads the model once. If that fails, the next request tries again. */
const model = (): ReturnType<typeof loadModel> =>
  (loading ??= loadModel().catch((error: unknown) => {
    loading = undefined;
    console.error(String(error));
    throw error;
  }));

const api = express().use(express.json({ limit: '10mb' }));

api.post('/embeddings', async (request, response) => {
  const { input } = request.body as { input: string[] };
  try {
    const embed = await model();
    const data = [];
    for (const [index, text] of input.entries()) data.push({ index, embedding: await embed(text) });
    response.json({ data });
  } catch (error) {
    response
      .status(503)
      .set('x-should-retry', 'false')
      .json({ error: { message: (error as Error).message } });
  }
});

const server = api.listen(PORT, HOST, () => {
  console.log(`The model is ready at http://${HOST}:${(server.address() as AddressInfo).port}`);
});
// Preload the model. Requests wait for it, and the first one reports any error.
model().catch(() => undefined);
