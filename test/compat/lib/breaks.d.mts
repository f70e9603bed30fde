export interface Break {
  readonly difference: string;
  readonly fault?: string;
}

export function linesOf(text: string): string[];
export function readBreaks(text?: string, changelog?: string): Break[];
export function judge(differences: readonly string[], scopes: readonly string[], breaks?: readonly Break[]): string[];
