package mux

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
)

// oneSided is told when one end begins with TLS and the other one does not.
const oneSided = "only one of the two nodes has cluster.tls: set it on all nodes or on none"

// errCallerEncrypts is what a node without TLS reads from one that has it.
var errCallerEncrypts = errors.New(oneSided)

// The first two bytes of a TLS handshake. As the length of one of our messages they would
// be more than any has.
const tlsHandshake = 0x16 | 0x03<<8

// passRecord reads what is left of a caller's TLS record after its first two bytes: closing
// a connection with unread bytes would take the refusal away from the caller.
func passRecord(r io.Reader) {
	var rest [3]byte
	if _, err := io.ReadFull(r, rest[:]); err == nil {
		_, _ = io.CopyN(io.Discard, r, int64(binary.BigEndian.Uint16(rest[1:])))
	}
}

// tlsReason says why there is no TLS session with a peer.
func tlsReason(err error) string {
	switch {
	case errors.As(err, new(tls.RecordHeaderError)):
		return oneSided
	case notAccepted(err):
		return "the other node does not accept this node's certificate (" + err.Error() + "): run sluice config validate to find the cause"
	}
	return "tls: " + err.Error()
}

// notAccepted reports whether a peer has ended the TLS session because of our certificate,
// which TLS 1.3 tells only when we think that all is well.
func notAccepted(err error) bool {
	remote := (*net.OpError)(nil)
	return errors.As(err, &remote) && remote.Op == "remote error" && strings.Contains(err.Error(), "certificate")
}

// refuseUnencrypted tells a caller without TLS what is wrong.
func refuseUnencrypted(err error) {
	var header tls.RecordHeaderError
	if errors.As(err, &header) && header.Conn != nil {
		_ = writeMessage(header.Conn, refusal(oneSided))
	}
}
