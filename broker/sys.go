package broker

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// sysEvery is how often whoever has subscribed to the figures gets them, as with mosquitto.
const sysEvery = 10 * time.Second

// watchSys sends the figures from now on, for as long as somebody has subscribed to them.
func (b *Broker) watchSys(filter string) {
	if strings.HasPrefix(filter, sysPrefix) && b.sysWatched.CompareAndSwap(false, true) {
		time.AfterFunc(b.sysEvery, b.tellSys)
	}
}

func (b *Broker) tellSys() {
	if !b.track() {
		return
	}
	defer b.running.Done()
	told := false
	for _, m := range b.sysMessages("$SYS/#") {
		m.Retain = false
		sessions := map[*live][]*subscriber{}
		for _, v := range b.subs.match(m) {
			sessions[v.s] = append(sessions[v.s], v)
		}
		for _, list := range sessions {
			b.deliver(m, list, time.Now())
			told = true
		}
	}
	if told {
		time.AfterFunc(b.sysEvery, b.tellSys)
		return
	}
	b.sysWatched.Store(false)
}

// sysMessages are the figures under $SYS/broker that match filter, with mosquitto's names and forms, which
// dashboards and exporters know. They are of this node and the shards that it leads.
func (b *Broker) sysMessages(filter string) []*session.Message {
	var out []*session.Message
	tell := func(topic, value string) {
		if session.Matches(filter, topic) {
			out = append(out, &session.Message{Topic: topic, Payload: []byte(value), Retain: true})
		}
	}
	count := func(topic string, n int) { tell("$SYS/broker/"+topic, strconv.Itoa(n)) }
	stats, stored, totals := b.Stats(), b.stored(), b.totals()
	away := stored.Sessions - stored.Connected
	tell("$SYS/broker/version", "sluice version "+b.cfg.Version)
	tell("$SYS/broker/uptime", strconv.FormatInt(int64(time.Since(b.started)/time.Second), 10)+" seconds")
	count("clients/connected", stats.Connections)
	count("clients/active", stats.Connections)
	count("clients/disconnected", away)
	count("clients/inactive", away)
	count("clients/total", stats.Sessions+away)
	count("subscriptions/count", stats.Subscriptions)
	count("shared_subscriptions/count", b.subs.shared())
	count("retained messages/count", stored.Retained)
	count("messages/stored", stored.Queued+stored.Retained)
	count("store/messages/count", stored.Queued+stored.Retained)
	count("store/messages/bytes", stored.QueuedBytes+stored.RetainedBytes)
	count("messages/received", int(totals[messagesReceived]))
	count("messages/sent", int(totals[messagesSent]))
	count("bytes/received", int(totals[bytesReceived]))
	count("bytes/sent", int(totals[bytesSent]))
	count("publish/messages/received", int(totals[publishReceived]))
	count("publish/messages/sent", int(totals[publishSent]))
	count("publish/messages/dropped", int(totals[publishDropped]))
	count("publish/messages/inflight", stats.InFlight)
	count("publish/messages/acknowledged", int(stats.Acknowledged))
	l := &b.load
	l.mu.Lock()
	defer l.mu.Unlock()
	heap := heapBytes()
	count("heap/current", int(heap))
	count("heap/maximum", int(max(l.heap, heap)))
	count("clients/maximum", max(l.clients, stats.Connections))
	for i, name := range rateNames {
		for k, span := range loadMinutes {
			tell(fmt.Sprintf("$SYS/broker/load/%s/%dmin", name, span), strconv.FormatFloat(l.average[i][k], 'f', 2, 64))
		}
	}
	return out
}

// shared counts the subscriptions of shared groups.
func (x *subscribers) shared() (n int) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, members := range x.groups {
		n += len(members)
	}
	return n
}
