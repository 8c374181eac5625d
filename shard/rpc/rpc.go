package rpc

import (
	"errors"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// GroupOf is the raft group of a shard; group 0 is the meta group.
func GroupOf(s telemetry.ShardID) uint32 { return uint32(s) + 1 }

// ShardOfGroup is the inverse of GroupOf.
func ShardOfGroup(group uint32) telemetry.ShardID { return telemetry.ShardID(group - 1) }

// The methods, by the first byte of a request. A letter never gets another meaning: what earlier nodes would
// misread gets a new one, and they respond that they do not know it.
const (
	Query    = 'c' // a component of the shard; its kind and its request follow
	Peek     = 'p' // the same without a proof that the replica leads
	QueryAll = 'C' // a component of all shards that the node leads
	Readings = 'r'
	Buckets  = 'b'
	Series   = 'L' // series that match PromQL label matchers, or their labels
	Samples  = 'S' // samples of several series
	// 'M' is reserved: version 1.3 responds to it.
	Reached   = 'w' // does the log reach the index of a write
	Applied   = 'i' // an index that is applied
	Accept    = 'x' // that rows are lost
	Status    = 's'
	Digests   = 'g'
	Raft      = 't' // to package raftgroup, about any shards
	Member    = 'm'
	Rebuild   = 'R' // incarnations of a peer's replica that are gone
	Settled   = 'y' // when all nodes know the durable subscriptions
	Locate    = 'l' // which shards that the node leads may have retained messages for some filters
	WillSent  = 'v' // when the will of a client that is due has been sent
	Flush     = 'f' // when everything is stored that the shard has now
	Announced = 'a' // when all nodes know the durable subscriptions that it has since an attempt to resize; a uint follows
	Feed      = 'F' // a tail.Request follows
	Limited   = 'G' // list(str group) and a request that reads only their periods; see package membership
	Flushed   = 'W' // the watermarks according to the log
	Diverged  = 'D' // from the leader: an incarnation of the replica has another history and must start over; a uint follows

	OpenStream   = 'O' // a StreamKind and its request follow
	PollStream   = 'P' // the number of the stream follows
	CancelStream = 'X' // likewise
)

// IsStream reports whether a request opens, polls or cancels a stream.
func IsStream(request []byte) bool {
	return len(request) > 0 && (request[0] == OpenStream || request[0] == PollStream || request[0] == CancelStream)
}

// IsForSession reports whether a request is part of a CONNECT or SUBSCRIBE and has a small response.
func IsForSession(request []byte) bool {
	return len(request) > 0 && (request[0] == Settled || request[0] == WillSent || request[0] == Locate)
}

// StreamKind identifies a query that a shard answers with a stream of frames.
type StreamKind byte

// The kinds of streams. Like methods, they never change their meaning.
const (
	StreamAlerts     StreamKind = 'h' // see package history
	StreamScan       StreamKind = 's' // rows that the shard stored before a resize
	StreamAttributes StreamKind = 'a' // the attribute names of the devices of an export
	StreamExport     StreamKind = 'e'
	StreamBacktest   StreamKind = 't'
	StreamBuckets    StreamKind = 'b'
	StreamPromQL     StreamKind = 'q'
)

// The first byte of a response.
const (
	statusOK        = 0
	statusElsewhere = 1 // not the leader; the leader's peer id follows
	statusNotFound  = 2
	statusFailed    = 3 // the text follows, here and below
	statusBusy      = 4 // nothing has been taken
	statusInvalid   = 5
	statusForgotten = 6
	statusUncertain = 7 // the request may take effect, or not
	statusUnknown   = 8 // the method, the component or the request
	statusRolledUp  = 12
	statusRevoked   = 22 // only for a request with a stamp
)

var (
	// ErrBusy answers a proposal when too many wait already.
	ErrBusy = errors.New("shard has too many proposals waiting")
	// ErrUncertain answers a proposal that may take effect, or not: it has to be sent again.
	ErrUncertain = errors.New("the request may or may not have been committed")
	// ErrVersion answers a request that the other node, or some node of the cluster, does not know yet.
	ErrVersion error = versionError{}
)

type versionError struct{}

func (versionError) Error() string {
	return "a node runs an earlier version that does not support this request, or the cluster's feature level is too low for it: " + feature.Remedy
}

// Is makes errors.Is(err, store.ErrUnavailable) true, and likewise for errors.ErrUnsupported.
func (versionError) Is(target error) bool {
	return target == store.ErrUnavailable || target == errors.ErrUnsupported
}

// NotLeaderError answers a request that reached the wrong replica.
type NotLeaderError struct {
	Shard  telemetry.ShardID
	Leader string // peer id, "" when unknown
}

func (e *NotLeaderError) Error() string {
	if e.Leader == "" {
		return fmt.Sprintf("shard %d has no known leader", e.Shard)
	}
	return fmt.Sprintf("shard %d is led by %s", e.Shard, e.Leader)
}

// named are the errors that arrive as what they are.
var named = [...]struct {
	status byte
	err    error
}{
	{statusNotFound, device.ErrNotFound}, {statusBusy, ErrBusy}, {statusInvalid, device.ErrInvalid},
	{statusForgotten, device.ErrForgotten}, {statusUncertain, ErrUncertain}, {statusUnknown, ErrVersion},
	{statusRolledUp, store.ErrRolledUp}, {statusRevoked, fence.ErrRevoked},
}

// AppendResponse encodes a response: a body, or an error.
func AppendResponse(dst, body []byte, err error) []byte {
	var nl *NotLeaderError
	if rolled, ok := errors.AsType[*store.RolledUpError](err); ok { // the user needs no more context
		err = rolled
	}
	switch {
	case err == nil:
		return append(append(dst, statusOK), body...)
	case errors.As(err, &nl):
		return append(append(dst, statusElsewhere), nl.Leader...)
	}
	for _, n := range named {
		if errors.Is(err, n.err) {
			text := strings.TrimPrefix(err.Error(), n.err.Error()+": ") // ReadResponse says it
			return append(append(dst, n.status), strings.TrimSuffix(text, ": "+n.err.Error())...)
		}
	}
	return append(append(dst, statusFailed), err.Error()...)
}

// ReadResponse reads what AppendResponse wrote. An error is a NotLeaderError, one of those that package device and
// this one name, or a store.ErrUnavailable.
func ReadResponse(shard telemetry.ShardID, b []byte) ([]byte, error) {
	if len(b) == 0 {
		return nil, errors.New("empty response")
	}
	text := string(b[1:])
	switch b[0] {
	case statusOK:
		return b[1:], nil
	case statusElsewhere:
		return nil, &NotLeaderError{Shard: shard, Leader: text}
	}
	for _, n := range named {
		if b[0] != n.status {
			continue
		}
		if text == n.err.Error() {
			return nil, n.err
		}
		return nil, fmt.Errorf("%s: %w", text, n.err)
	}
	return nil, fmt.Errorf("shard %d: %s: %w", shard, strings.TrimSuffix(text, ": "+store.ErrUnavailable.Error()), store.ErrUnavailable)
}
