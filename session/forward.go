// Package session keeps an import path of release 4e0a2cd working.
//
// Deprecated: use [github.com/sluice-iot/sluice/device/session].
package session

import (
	"github.com/sluice-iot/sluice/device/session"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

type (
	// Answer is [session.Answer].
	Answer = session.Answer
	// Connect is [session.Connect].
	Connect = session.Connect
	// Connected is [session.Connected].
	Connected = session.Connected
	// Counts is [session.Counts].
	Counts = session.Counts
	// Delivery is [session.Delivery].
	Delivery = session.Delivery
	// Drops is [session.Drops].
	Drops = session.Drops
	// Effects is [session.Effects].
	Effects = session.Effects
	// FilterChange is [session.FilterChange].
	FilterChange = session.FilterChange
	// Filters is [session.Filters].
	Filters[V interface{ Subscribed() string }] = session.Filters[V]
	// GivenUp is [session.GivenUp].
	GivenUp = session.GivenUp
	// Hint is [session.Hint].
	Hint = session.Hint
	// Index is [session.Index].
	Index[V comparable] = session.Index[V]
	// Item is [session.Item].
	Item = session.Item
	// Key is [session.Key].
	Key = session.Key
	// Message is [session.Message].
	Message = session.Message
	// Owner is [session.Owner].
	Owner = session.Owner
	// Receipt is [session.Receipt].
	Receipt = session.Receipt
	// Ref is [session.Ref].
	Ref = session.Ref
	// State is [session.State].
	State = session.State
	// Status is [session.Status].
	Status = session.Status
	// Subscription is [session.Subscription].
	Subscription = session.Subscription
	// View is [session.View].
	View = session.View
	// Will is [session.Will].
	Will = session.Will
)

// Constants of device/session.
const (
	StatusFenced   = session.StatusFenced
	StatusFull     = session.StatusFull
	StatusIdentity = session.StatusIdentity
	StatusInvalid  = session.StatusInvalid
	StatusOK       = session.StatusOK
)

// Variables of device/session.
var (
	ErrElsewhere = session.ErrElsewhere
	ErrFenced    = session.ErrFenced
	ErrFull      = session.ErrFull
	ErrIdentity  = session.ErrIdentity
	ErrInvalid   = session.ErrInvalid
)

// AppendAck calls [session.AppendAck].
func AppendAck(dst []byte, ref Ref, seq uint64) []byte { return session.AppendAck(dst, ref, seq) }

// AppendAttach calls [session.AppendAttach].
func AppendAttach(dst []byte, ref Ref) []byte { return session.AppendAttach(dst, ref) }

// AppendBatch calls [session.AppendBatch].
func AppendBatch(dst []byte, node string, epoch, seq uint64, ops [][]byte) []byte {
	return session.AppendBatch(dst, node, epoch, seq, ops)
}

// AppendDelivered calls [session.AppendDelivered].
func AppendDelivered(dst []byte, ref Ref, id uint16) []byte {
	return session.AppendDelivered(dst, ref, id)
}

// AppendDisconnect calls [session.AppendDisconnect].
func AppendDisconnect(dst []byte, ref Ref, will bool, minDelay, expiry int64, sent uint64) []byte {
	return session.AppendDisconnect(dst, ref, will, minDelay, expiry, sent)
}

// AppendEnqueue calls [session.AppendEnqueue].
func AppendEnqueue(dst []byte, ref Ref, m *Message, qos byte, retain bool, ids []uint32) []byte {
	return session.AppendEnqueue(dst, ref, m, qos, retain, ids)
}

// AppendForget calls [session.AppendForget].
func AppendForget(dst []byte, ref Ref, id uint16) []byte { return session.AppendForget(dst, ref, id) }

// AppendGone calls [session.AppendGone].
func AppendGone(dst []byte, node string, epoch uint64) []byte {
	return session.AppendGone(dst, node, epoch)
}

// AppendItems calls [session.AppendItems].
func AppendItems(dst []byte, items []Item) []byte { return session.AppendItems(dst, items) }

// AppendMessage calls [session.AppendMessage].
func AppendMessage(dst []byte, m *Message, groups []string, key Key, keep bool) []byte {
	return session.AppendMessage(dst, m, groups, key, keep)
}

// AppendReceive calls [session.AppendReceive].
func AppendReceive(dst []byte, ref Ref, id uint16, takers string) []byte {
	return session.AppendReceive(dst, ref, id, takers)
}

// AppendRelease calls [session.AppendRelease].
func AppendRelease(dst []byte, ref Ref, seq uint64) []byte {
	return session.AppendRelease(dst, ref, seq)
}

// AppendSubscribe calls [session.AppendSubscribe].
func AppendSubscribe(dst []byte, ref Ref, add []Subscription, remove []string) []byte {
	return session.AppendSubscribe(dst, ref, add, remove)
}

// AppendTick calls [session.AppendTick].
func AppendTick(dst []byte) []byte { return session.AppendTick(dst) }

// AppendWillSent calls [session.AppendWillSent].
func AppendWillSent(dst []byte, ids ...uint64) []byte { return session.AppendWillSent(dst, ids...) }

// Decode calls [session.Decode].
func Decode(r *wire.Reader) (*State, error) { return session.Decode(r) }

// DecodeAnswers calls [session.DecodeAnswers].
func DecodeAnswers(b []byte) ([]Answer, error) { return session.DecodeAnswers(b) }

// DecodeConnected calls [session.DecodeConnected].
func DecodeConnected(answer []byte) (c Connected, err error) { return session.DecodeConnected(answer) }

// DecodeItems calls [session.DecodeItems].
func DecodeItems(r *wire.Reader) (items []Item) { return session.DecodeItems(r) }

// DecodeMessage calls [session.DecodeMessage].
func DecodeMessage(r *wire.Reader) *Message { return session.DecodeMessage(r) }

// DecodeReceipt calls [session.DecodeReceipt].
func DecodeReceipt(answer []byte) (Receipt, error) { return session.DecodeReceipt(answer) }

// DecodeSubscription calls [session.DecodeSubscription].
func DecodeSubscription(r *wire.Reader) Subscription { return session.DecodeSubscription(r) }

// HomeOf calls [session.HomeOf].
func HomeOf(filter string) string { return session.HomeOf(filter) }

// Matches calls [session.Matches].
func Matches(filter, topic string) bool { return session.Matches(filter, topic) }

// New calls [session.New].
func New() *State { return session.New() }

// SplitShared calls [session.SplitShared].
func SplitShared(filter string) (plain string, shared bool) { return session.SplitShared(filter) }

// Urgent calls [session.Urgent].
func Urgent(topic string) bool { return session.Urgent(topic) }
