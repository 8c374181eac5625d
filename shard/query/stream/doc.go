// Package stream runs a long query on another node, over a transport that has only requests and responses.
//
// A [Server] runs the query on a goroutine of its own, which writes frames. A [Reader] polls for them. The query waits
// while a full buffer has not been collected, so a slow reader costs bounded memory. It is cancelled when the reader closes
// the stream or stops polling. A short query needs only one round trip.
//
// A response is the number of the stream as a uint, or 0 in the last one, followed by bytes. Together, the bytes of all
// responses are frames, each preceded by its length as a uint. A poll is never repeated: after an error, the stream is lost.
package stream
