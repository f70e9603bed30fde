/** SQL statement builder. Values are always sent as parameters and never interpolated into the SQL. */

/** A statement parameter. */
export type Value = string | number | Buffer | null;

/** An SQL identifier: a column name, or a table name with an optional schema. */
export class Name {
  readonly path: readonly string[];

  constructor(...path: string[]) {
    this.path = path;
  }
}

/** A database's syntax for quoting identifiers and for parameter placeholders. */
export interface SqlSyntax {
  readonly quote: string;
  /** @param position - the parameter's position, starting at 1 */
  placeholder(position: number): string;
}

export type Piece = Value | Name | Statement;

export class Statement {
  readonly #texts: readonly string[];
  readonly #pieces: readonly Piece[];

  /** As in a tagged template, `pieces[i]` goes between `texts[i]` and `texts[i + 1]`. */
  constructor(texts: readonly string[], pieces: readonly Piece[]) {
    this.#texts = texts;
    this.#pieces = pieces;
  }

  /** Returns the SQL string, and appends the statement's parameters to `values`. */
  render(syntax: SqlSyntax, values: Value[]): string {
    let text = this.#texts[0] ?? '';
    this.#pieces.forEach((piece, at) => {
      if (piece instanceof Statement) text += piece.render(syntax, values);
      else if (piece instanceof Name) text += quoted(piece, syntax.quote);
      else text += syntax.placeholder(values.push(piece));
      text += this.#texts[at + 1] ?? '';
    });
    return text;
  }
}

export function sql(texts: TemplateStringsArray, ...pieces: Piece[]): Statement {
  return new Statement(texts, pieces);
}

/** Joins the pieces with commas. */
export function list(pieces: readonly Piece[]): Statement {
  return new Statement(
    pieces.map((_, at) => (at === 0 ? '' : ', ')),
    pieces,
  );
}

export function quoted({ path }: Name, quote: string): string {
  return path.map((part) => quote + part.replaceAll(quote, quote + quote) + quote).join('.');
}
