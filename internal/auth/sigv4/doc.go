// Package sigv4 verifies HTTP requests that are signed with AWS Signature Version 4 in the Authorization header.
//
// The signature has to cover the host and the payload. Any region and service are accepted: a key is valid for one cluster.
// Presigned URLs, unsigned or streamed payloads and Signature Version 4A are not supported. As with AWS, a request can be
// replayed within [SkewMax] by whoever has recorded it.
//
// The package has no state, and all functions may be called from any goroutine.
//
//	r = sigv4.HashBody(r, 1<<20)
//	sig, err := sigv4.Parse(r)
//	err = sig.Verify(r, secretOf(sig.AccessKey), now)
package sigv4
