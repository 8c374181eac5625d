package uplink

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/edgeclock"
	"github.com/sluice-iot/sluice/internal/edge/queue"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/edgeprop"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
)

// idle is the processor of a queue that has only events.
type idle struct{ edge.Processor }

func (idle) Due() int64               { return 0 }
func (idle) Snapshot(io.Writer) error { return nil }

// withEvents runs a test in simulated time, with an Uplink whose queue has the events.
func withEvents(t *testing.T, events []edge.Packet, test func(*testing.T, *Uplink)) {
	synctest.Test(t, func(t *testing.T) {
		logger := slog.New(slog.DiscardHandler)
		q, err := queue.Open(t.Context(), logger, queue.Config{MaxSize: 8 << 20}, queue.Deps{
			Dir: t.TempDir(), FS: vfs.NewMem(), Processor: idle{},
			Clock: func() edgeclock.Sample {
				return edgeclock.Sample{Uptime: time.Now().UnixMicro(), Wall: time.Now().UnixMicro()}
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		var running sync.WaitGroup
		running.Go(func() { q.Run(t.Context()) })
		t.Cleanup(running.Wait)
		for i := range events {
			if err := q.Forward(t.Context(), &events[i]); err != nil {
				t.Fatal(err)
			}
		}
		test(t, New(logger, DefaultConfig(), Deps{Queue: q, Status: func() (s edgeproto.Status) { q.Report(&s); return s }}))
	})
}

const certificateLife = 90 * 24 * time.Hour

// verdict returns the cluster's answer to an event, and its delay.
type verdict func(*packets.Publish) (refusal, time.Duration)

// runConnection returns nil if the connection lasts for ten minutes.
func runConnection(t *testing.T, u *Uplink, judge verdict, announced ...packets.User) error {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	agent, cluster := net.Pipe()
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { serveCluster(packets.NewThreadSafeConn(cluster), judge, announced) })
	c, err := handshake(agent, "site", u.cfg)
	if err == nil {
		c.trustedUntil = time.Now().Add(certificateLife)
		err = u.serve(ctx, c, agent, "")
	}
	if agent.Close(); ctx.Err() != nil {
		return nil
	}
	return err
}

func serveCluster(conn net.Conn, judge verdict, announced []packets.User) {
	for packet, err := packets.ReadPacket(conn); err == nil; packet, err = packets.ReadPacket(conn) {
		switch p := packet.Content.(type) {
		case *packets.Connect:
			(&packets.Connack{Properties: &packets.Properties{User: announced}}).WriteTo(conn)
		case *packets.Pingreq:
			packets.NewControlPacket(packets.PINGRESP).WriteTo(conn)
		case *packets.Publish:
			var r refusal
			var delay time.Duration
			if p.Topic == edgeproto.TopicStatus {
				payload, _ := json.Marshal(edgeproto.Reply{Time: time.Now().UnixMicro()})
				(&packets.Publish{Topic: edgeproto.TopicReply, Payload: payload, Properties: &packets.Properties{}}).WriteTo(conn)
			} else {
				r, delay = judge(p)
			}
			ack := packets.Puback{PacketID: p.PacketID, ReasonCode: r.code, Properties: &packets.Properties{ReasonString: r.reason}}
			time.AfterFunc(delay, func() { ack.WriteTo(conn) })
		}
	}
}

func TestRefusedEventIsReportedOrRetried(t *testing.T) {
	for r, final := range map[refusal]bool{
		{packets.PubackNotAuthorized, "no policy"}:                             true,
		{mqttingest.CodeTooLarge.Code, mqttingest.CodeTooLarge.Reason}:         true,
		{mqttingest.CodeRetainedFull.Code, mqttingest.CodeRetainedFull.Reason}: true,
		{packets.PubackQuotaExceeded, "the disk is full"}:                      false,
		{packets.PubackUnspecifiedError, "no leader"}:                          false,
	} {
		withEvents(t, []edge.Packet{{Topic: "report"}}, func(t *testing.T, u *Uplink) {
			err := runConnection(t, u, func(*packets.Publish) (refusal, time.Duration) { return r, 0 })
			kept, _ := u.deps.Queue.Next(true)
			if losses := u.deps.Status().Losses; (err == nil) != final || (kept == nil) != final || (len(losses) == 1) != final {
				t.Errorf("%s: error %v, kept %v, losses %+v", r.reason, err, kept != nil, losses)
			}
		})
	}
}

func TestMappedEventGoesOnlyToANodeThatWillNotStoreIt(t *testing.T) {
	events := []edge.Packet{{Topic: "a"}, {Topic: "b", UserProperties: [][2]string{{edgeprop.Mapped, ""}}}, {Topic: "c"}}
	for want, announced := range map[string][]packets.User{"ac": nil, "abc": {{Key: edgeprop.Mapped}}} {
		withEvents(t, events, func(t *testing.T, u *Uplink) {
			var got string
			err := runConnection(t, u, func(p *packets.Publish) (refusal, time.Duration) {
				got += p.Topic
				return refusal{}, time.Second
			}, announced...)
			kept, _ := u.deps.Queue.Next(true)
			if losses := u.deps.Status().Losses; got != want || err != nil || kept != nil || len(losses) > 0 {
				t.Errorf("sent %q, want %q; error %v, kept %v, losses %v", got, want, err, kept != nil, losses)
			}
		})
	}
}

func TestTimeOfANodeCannotExpireItsCertificate(t *testing.T) {
	for ahead, accepted := range map[time.Duration]bool{time.Hour: true, 20 * certificateLife: false} {
		withEvents(t, nil, func(t *testing.T, u *Uplink) {
			r := &reporter{queue: u.deps.Queue, client: &client{trustedUntil: time.Now().Add(certificateLife)}, lastTime: time.Now()}
			err := r.confirm(reply{edgeproto.Reply{Time: time.Now().Add(ahead).UnixMicro()}, time.Now()})
			if now, _ := u.deps.Queue.Time(); (err == nil) != accepted || now.After(time.Now()) != accepted {
				t.Errorf("a node that is %v ahead gave the time %v and the error %v", ahead, now, err)
			}
		})
	}
}

func TestTimeoutAllowsForALargePublishOnASlowLink(t *testing.T) {
	for bytes, want := range map[int]error{100: errNoResponse, 256 << 10: nil} {
		withEvents(t, []edge.Packet{{Topic: "report", Payload: make([]byte, bytes)}}, func(t *testing.T, u *Uplink) {
			if err := runConnection(t, u, func(*packets.Publish) (refusal, time.Duration) { return refusal{}, 2 * time.Minute }); !errors.Is(err, want) {
				t.Errorf("%d bytes: got %v, want %v", bytes, err, want)
			}
		})
	}
}

func TestBackoff(t *testing.T) {
	dead := unreachableError{io.EOF}
	for name, c := range map[string]struct {
		errs         []error
		lasted, want time.Duration
		moves        bool // to the next address
	}{
		"stable":                 {[]error{io.EOF}, time.Hour, backoffMin, false},
		"unreachable":            {[]error{dead}, 0, time.Minute, true},
		"one dead, one refusing": {[]error{dead, io.EOF}, 0, 5 * time.Minute, true},
		"no batch gets through":  {[]error{errNoResponse}, 70 * time.Second, 5 * time.Minute, true},
		"clone":                  {[]error{errTakenOver}, time.Hour, 5 * time.Minute, true},
	} {
		u, delay := New(nil, DefaultConfig(), Deps{}), time.Duration(0)
		for _, err := range slices.Repeat(c.errs, 20) {
			delay = u.backOff(err, c.lasted)
		}
		if delay != c.want || (u.address > 0) != c.moves {
			t.Errorf("%s: delay %v and address %d, want %v", name, delay, u.address, c.want)
		}
	}
}
