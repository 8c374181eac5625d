package state

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	askList   = 'l'
	askDevice = 'd'
	askTopics = 't'

	// NamedMax bounds the items of one kind that a shard names. The others are counted in an item without a name.
	NamedMax = 1000
)

// The kinds of items that shards report.
const (
	KindRule     = "rule"
	KindMessage  = "message"
	KindRetained = "retained"
	KindShadow   = "shadow"
)

// Item is something that a shard withholds.
type Item struct {
	Kind   string
	Name   string // of the rule or shadow, or a topic
	Device string `json:",omitempty"`
	Count  int    // of messages, or of a rule's waiting actions
}

// List is the response to ListQuery.
type List struct {
	Since int64 // 0 unless the shard has an active hold
	Items []Item
}

// ListQuery asks a shard for a List, as JSON.
func ListQuery() []byte { return []byte{askList} }

// Query implements device.Component.
func (s *State) Query(lock sync.Locker, request []byte) ([]byte, error) {
	in := wire.NewReader(request)
	switch in.Byte() {
	case askList:
		return json.Marshal(s.list(lock))
	case askDevice:
		lock.Lock()
		defer lock.Unlock()
		return wire.AppendBool(nil, s.deps.IsDevice(string(in.Rest()))), nil
	case askTopics:
		lock.Lock()
		retained := s.retained.Clone()
		lock.Unlock()
		var response []byte
		for in.Len() > 0 && in.Err() == nil {
			response = wire.AppendBool(response, retained.Has(in.String()))
		}
		return response, in.Err()
	}
	return nil, fmt.Errorf("decode hold query: %w", device.ErrInvalid)
}

// listing names the first items of each kind, and counts the rest.
type listing struct {
	items []Item
	index map[Item]int // by the item without its count
	named map[string]int
}

func (l *listing) add(item Item, count int) {
	if _, listed := l.index[item]; !listed && l.named[item.Kind] >= NamedMax {
		item = Item{Kind: item.Kind}
	}
	if _, listed := l.index[item]; !listed {
		l.index[item] = len(l.items)
		l.items = append(l.items, item)
		l.named[item.Kind]++
	}
	l.items[l.index[item]].Count += count
}

func (s *State) list(lock sync.Locker) List {
	l := listing{index: map[Item]int{}, named: map[string]int{}}
	lock.Lock()
	v := s.view()
	names := s.deps.Rules.NamesByID()
	lock.Unlock()
	if v.phase != holding {
		return List{}
	}
	for _, id := range v.rules {
		if name, exists := names[id]; exists {
			l.add(Item{Kind: KindRule, Name: name}, 0)
		}
	}
	for _, action := range all(v.actions) {
		if name, exists := names[action.Rule]; exists {
			l.add(Item{Kind: KindRule, Name: name}, 1)
		}
	}
	for _, m := range v.messages {
		l.add(Item{Kind: KindMessage, Name: m.Message.Topic, Device: m.Client}, 1)
	}
	for _, topic := range all(v.retained) {
		lock.Lock()
		exists := s.deps.Sessions.HasRetained(topic) // the deletion of a device clears its topics
		lock.Unlock()
		if exists {
			l.add(Item{Kind: KindRetained, Name: topic}, 1)
		}
	}
	for _, id := range s.deps.Shadows.Withheld(lock, v.since) {
		l.add(Item{Kind: KindShadow, Name: id.Name, Device: id.Thing}, 1)
	}
	return List{v.since, l.items}
}

// Shards is implemented by *route.Router.
type Shards interface {
	Query(ctx context.Context, id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error)
}

// Filter removes the withheld ones from the retained messages of a subscription, if the client is a known device or has subscribed
// to the topics of one. It is for the time of a hold, in a cluster of count shards.
func Filter(ctx context.Context, shards Shards, count uint32, c *session.Cursor, found []*session.Message) ([]*session.Message, error) {
	if session.DeviceOf(c.Filter) == "" {
		response, err := shards.Query(ctx, telemetry.ShardOf(c.Client, count), Component, append([]byte{askDevice}, c.Client...))
		if err != nil || !wire.NewReader(response).Bool() {
			return found, err
		}
	}
	topics := map[telemetry.ShardID][]string{}
	for _, m := range found {
		home := telemetry.ShardOf(session.HomeOf(m.Topic), count)
		topics[home] = append(topics[home], m.Topic)
	}
	withheld := map[string]bool{}
	for home, list := range topics {
		request := []byte{askTopics}
		for _, topic := range list {
			request = wire.AppendString(request, topic)
		}
		response, err := shards.Query(ctx, home, Component, request)
		if err != nil {
			return nil, err
		}
		in := wire.NewReader(response)
		for _, topic := range list {
			withheld[topic] = in.Bool()
		}
	}
	return slices.DeleteFunc(slices.Clone(found), func(m *session.Message) bool { return withheld[m.Topic] }), nil
}
