// Package zhint writes Zstandard frames (RFC 8878) for data whose writer knows where it repeats.
//
// A general compressor spends most of its time searching for repetitions, and github.com/klauspost/compress cannot be told
// about them. An [Encoder] compares each region of the input with one earlier position, which a [Hint] names. Hints affect
// only the size of a frame: any decoder restores the input, however wrong they are.
package zhint
