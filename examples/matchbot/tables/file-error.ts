/** An error that the file's owner can fix. */
export class FileError extends Error {}
