/** Embeds a text as a unit vector, with a sentence transformer in ONNX format. */
import { Tokenizer } from '@huggingface/tokenizers';
import { env, InferenceSession, Tensor } from 'onnxruntime-web';
import { modelFile } from './files.ts';

// Starting more threads would take longer than embedding the texts.
env.wasm.numThreads = 1;

export async function loadModel(): Promise<(text: string) => Promise<number[]>> {
  const [tokens, settings, weights] = await Promise.all([
    modelFile('tokenizer.json'),
    modelFile('tokenizer_config.json'),
    modelFile('onnx/model_quantized.onnx'),
  ]);
  const config = JSON.parse(settings.toString()) as { model_max_length?: number };
  const tokenizer = new Tokenizer(JSON.parse(tokens.toString()) as object, config);
  const session = await InferenceSession.create(weights);

  return async (text) => {
    const ids = tokenizer.encode(text).ids.slice(0, config.model_max_length);
    const row = (values: number[]): Tensor => new Tensor('int64', BigInt64Array.from(values, BigInt), [1, ids.length]);
    const { last_hidden_state: states } = await session.run({
      input_ids: row(ids),
      attention_mask: row(ids.map(() => 1)),
      token_type_ids: row(ids.map(() => 0)),
    });
    return meanDirection(states as Tensor);
  };
}

/** Returns the mean of all token vectors, normalized to length 1. */
function meanDirection({ data, dims }: Tensor): number[] {
  const size = dims.at(-1) ?? 0;
  const sum = new Float64Array(size);
  for (const [place, value] of (data as Float32Array).entries()) sum[place % size] = (sum[place % size] ?? 0) + value;
  const length = Math.hypot(...sum);
  return Array.from(sum, (value) => value / length);
}
