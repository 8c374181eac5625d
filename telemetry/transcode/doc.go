// Package transcode converts CBOR and Protobuf payloads to JSON, in front of the code that gives them a meaning.
// The same payload always gives the same bytes, and the time and memory for one payload are bounded.
package transcode
