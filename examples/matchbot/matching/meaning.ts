/** Matches by meaning, with an embedding model behind OpenAI's API: "cordless mouse" finds "Wireless mouse". */
import { circuitBreaker, inBatches } from 'celeriac';
import OpenAI from 'openai';
import { closest, type Matcher } from './matcher.ts';

/** The maximum number of texts per request. */
const MOST_TEXTS = 2048;

/** Stops calling the service for 30 seconds when it is down. */
const service = circuitBreaker('embeddings', { failures: 2, resetAfter: 30 });

export function byMeaning(names: string[], signal: AbortSignal): Matcher {
  const client = new OpenAI(); // with OPENAI_API_KEY and OPENAI_BASE_URL
  const embed = async (texts: string[]): Promise<number[][]> => {
    const vectors: number[][] = [];
    for (const input of inBatches(texts, MOST_TEXTS)) {
      const request = { model: 'text-embedding-3-small', input, encoding_format: 'float' } as const;
      const { data } = await service.run(() => client.embeddings.create(request, { signal }));
      vectors.push(...data.map(({ embedding }) => embedding));
    }
    return vectors;
  };
  let known: Promise<number[][]> | undefined;
  return async (texts) => {
    const vectorsOfNames = await (known ??= embed(names));
    const vectors = await embed(texts);
    return vectors.map((vector) => {
      const scores = vectorsOfNames.map((other) => dotProduct(vector, other));
      return closest(names, scores, 'meaning');
    });
  };
}

/** The cosine similarity of two texts, since their vectors have length 1. */
const dotProduct = (one: number[], other: number[]): number =>
  one.reduce((sum, value, place) => sum + value * (other[place] ?? 0), 0);
