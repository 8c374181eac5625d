// Package ask keeps an import path of release 4e0a2cd working.
// The requests for lists, sessions and retained messages, and the framing of answers, no longer exist.
//
// Deprecated: use [github.com/sluice-iot/sluice/shard/rpc].
package ask

import (
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

type (
	// Membership is [rpc.Membership].
	Membership = rpc.Membership
	// NotLeaderError is [rpc.NotLeaderError].
	NotLeaderError = rpc.NotLeaderError
	// ReplicaStatus is [rpc.ReplicaStatus].
	ReplicaStatus = rpc.ReplicaStatus
)

// Constants of shard/rpc.
const (
	Accept   = rpc.Accept
	Applied  = rpc.Applied
	Buckets  = rpc.Buckets
	Digests  = rpc.Digests
	Member   = rpc.Member
	Reached  = rpc.Reached
	Readings = rpc.Readings
	Rebuild  = rpc.Rebuild
	Settled  = rpc.Settled
	Status   = rpc.Status
	WillSent = rpc.WillSent
)

// Variables of shard/rpc.
var (
	ErrBusy = rpc.ErrBusy
)

// AppendBuckets calls [rpc.AppendBuckets].
func AppendBuckets(b []byte, buckets []store.Bucket) []byte { return rpc.AppendBuckets(b, buckets) }

// AppendPoints calls [rpc.AppendPoints].
func AppendPoints(b []byte, points []store.Point) []byte { return rpc.AppendPoints(b, points) }

// DecodeAggregate calls [rpc.DecodeAggregate].
func DecodeAggregate(b []byte) (store.Aggregate, error) { return rpc.DecodeAggregate(b) }

// DecodeBuckets calls [rpc.DecodeBuckets].
func DecodeBuckets(r *wire.Reader) []store.Bucket { return rpc.DecodeBuckets(r) }

// DecodePoints calls [rpc.DecodePoints].
func DecodePoints(r *wire.Reader) []store.Point { return rpc.DecodePoints(r) }

// DecodeQuery calls [rpc.DecodeQuery].
func DecodeQuery(b []byte) (store.Query, error) { return rpc.DecodeQuery(b) }

// EncodeAggregate calls [rpc.EncodeAggregate].
func EncodeAggregate(q *store.Aggregate) []byte { return rpc.EncodeAggregate(q) }

// EncodeQuery calls [rpc.EncodeQuery].
func EncodeQuery(q *store.Query) []byte { return rpc.EncodeQuery(q) }

// GroupOf calls [rpc.GroupOf].
func GroupOf(s telemetry.ShardID) uint32 { return rpc.GroupOf(s) }

// ShardOfGroup calls [rpc.ShardOfGroup].
func ShardOfGroup(group uint32) telemetry.ShardID { return rpc.ShardOfGroup(group) }
