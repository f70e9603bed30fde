/** The package's own declarations work only with bundlers, because their imports omit the file extensions. */
declare module '@huggingface/tokenizers' {
  export class Tokenizer {
    constructor(rules: object, config: object);
    encode(text: string): { ids: number[] };
  }
}
