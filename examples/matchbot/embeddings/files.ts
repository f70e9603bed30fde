/** Reads the model's files from a folder, or downloads each once from Hugging Face. */
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';

/** A model name on Hugging Face, or a local folder. */
const MODEL = process.env['MATCHBOT_MODEL'] ?? 'Xenova/all-MiniLM-L6-v2';
const HUB = process.env['HF_ENDPOINT'] ?? 'https://huggingface.co';
const CACHE = join(import.meta.dirname, '../../../.cache/models');

export async function modelFile(name: string): Promise<Buffer> {
  if (existsSync(MODEL)) return readFile(join(MODEL, name));
  const path = join(CACHE, MODEL, name);
  if (!existsSync(path)) {
    const bytes = await download(`${HUB}/${MODEL}/resolve/main/${name}`);
    await mkdir(dirname(path), { recursive: true });
    // Write atomically, because another process may be downloading the same file.
    const draft = `${path}.${randomUUID()}`;
    await writeFile(draft, bytes);
    await rename(draft, path);
  }
  return readFile(path);
}

async function download(url: string): Promise<Buffer> {
  try {
    const response = await fetch(url);
    if (!response.ok) throw new Error(`HTTP status ${response.status}`);
    return Buffer.from(await response.arrayBuffer());
  } catch (error) {
    const { message, cause } = error as Error;
    const reason = cause instanceof Error ? cause.message : message;
    throw new Error(`${url} can't be downloaded (${reason}). MATCHBOT_MODEL may name a folder with the model`, {
      cause: error,
    });
  }
}
