declare module 'seek-bzip' {
  class Stream {
    readByte(): number;
  }
  const Bunzip: {
    Stream: typeof Stream;
    decode(input: Stream, output: { writeByte(byte: number): void }): void;
  };
  export default Bunzip;
}
