package commands

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/sluice-iot/sluice/broker"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestReportsAreReadAsDevicesWriteThem(t *testing.T) {
	packed, _ := cbor.Marshal(map[string]any{"status": "FAILED", "result": map[string]any{"dump": map[string]any{"bin": []byte{1, 255}}}})
	for payload, want := range map[string]string{
		`{"status":"SUCCEEDED","statusReason":{"reasonCode":"DONE","reasonDescription":"<ok>"},"result":{"door":{"S":"open"}}}`: `SUCCEEDED DONE <ok> {"door":"open"}`,
		`{"deviceId":"d","status":"SUCCEEDED","result":{"a":{"b":false,"s":null},"c":{"bin":[1,-1]},"d":{"BIN":"AQ=="}}}`:       `SUCCEEDED   {"a":false,"c":{"BIN":"Af8="},"d":{"BIN":"AQ=="}}`,
		`{"status":"in_progress","statusReason":"half","result":{"n":12345678901234567890,"s":{"S":1}}}` + "\x00":               `IN_PROGRESS  half {"n":12345678901234567890,"s":{"S":1}}`,
		`{"status":"FAILED","statusReason":{"reasonCode":404},"result":[1]}`:                                                    `FAILED 404  [1]`,
		`{"status":"FAILED","statusReason":{"reasonCode":"` + strings.Repeat("ä", 40) + `"}}`:                                   `FAILED ` + strings.Repeat("ä", 30) + `...  `,
		string(packed):             `FAILED   {"dump":{"BIN":"Af8="}}`,
		``:                         "InvalidRequest the report has no status",
		`{"status":"CANCELED"}`:    `InvalidRequest a device cannot report the status "CANCELED"`,
		`{"status":1}`:             `InvalidRequest a device cannot report the status "1"`,
		`SUCCEEDED`:                "InvalidJson",
		`{"status":"FAILED"} more`: "InvalidJson",
		`{"status":"FAILED","result":"` + strings.Repeat("x", commandstate.ResultBytesMax) + `"}`: "InvalidRequest the result is 131074 bytes, the limit is 131072",
	} {
		r, refusal := decodeReport([]byte(payload), payload == string(packed))
		if got := strings.Join([]string{r.Status.String(), r.Code, r.Reason, string(r.Result)}, " "); refusal.Code == "" && got != want {
			t.Errorf("%.200s is read as %q, want %q", payload, got, want)
		} else if got := refusal.Code + " " + refusal.Message; refusal.Code != "" && !strings.HasPrefix(got, want) {
			t.Errorf("%.200s is refused with %q, want %q", payload, got, want)
		}
		rng := rand.New(rand.NewPCG(1, uint64(len(payload))))
		for i := 0; i < 200 && len(payload) > 0 && len(payload) < 1000; i++ {
			b := []byte(payload)
			b[rng.IntN(len(b))] = byte(rng.Uint32())
			if r, refusal := decodeReport(b, payload == string(packed)); refusal.Code == "" && !r.Status.Reportable() {
				t.Errorf("%q is taken as %s", b, r.Status)
			}
		}
	}
}

func TestAFilterForCommandsNamesItsDevice(t *testing.T) {
	for filter, want := range map[string]string{
		"$aws/commands/things/d/executions/+/request/#": "d", "$aws/commands/clients/d/executions/+/request": "d", "$aws/commands/+/d/#": "d",
		"$aws/commands/things/d/executions/x/request/+":           "d",
		"$aws/commands/things/d/executions/+/response/accepted/+": "", "$aws/#": "", "$aws/things/d/#": "", "$aws/commands/things/d/executions/+/request/xml": "",
		"$aws/commands/#": "invalid", "$aws/commands/things/+/executions/+/request/#": "invalid", "$aws/commands/cars/d/#": "invalid", "$aws/commands/things/a b/#": "invalid",
	} {
		bell, valid := new(Service).Bell(filter)
		if got := map[bool]string{true: strings.TrimPrefix(bell, commandstate.BellPrefix), false: "invalid"}[valid]; got != want {
			t.Errorf("%s: %q, want %q", filter, got, want)
		}
	}
}

// world is one shard, whose responses can get lost, and the connections of device d.
type world struct {
	Shards
	*Service
	mu      sync.Mutex
	state   *commandstate.State
	index   uint64
	lose    int // so many of the next responses
	entries int
	slow    time.Duration
	boxes   []*box
	asked   func() error // before a question is answered
}

func newWorld() *world {
	w := &world{}
	w.state = commandstate.New(w, func(_ device.At, n device.Notice) {
		for _, b := range w.boxes {
			b.change(func() { b.news.Rung = b.news.Rung || n.Topic == commandstate.BellPrefix+"d" })
		}
	})
	w.Service = New(slog.New(slog.DiscardHandler), nil, w, func() uint32 { return 1 })
	return w
}

func (*world) Known(string) bool   { return true }
func (*world) Retired(string) bool { return false }

func (w *world) Call(_ context.Context, _ telemetry.ShardID, request []byte) ([]byte, error) {
	time.Sleep(w.slow)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.index++
	response, err := w.state.Apply(device.At{Index: w.index, Now: time.Now().UnixMicro()}, request[3:])
	if w.entries++; w.lose > 0 {
		w.lose--
		return nil, errors.New("the leader has died")
	}
	return response, err
}

func (w *world) Query(_ context.Context, _ telemetry.ShardID, _ device.Kind, question []byte) ([]byte, error) {
	if w.asked != nil {
		if err := w.asked(); err != nil {
			return nil, err
		}
	}
	return w.state.Query(&w.mu, question)
}

func (w *world) give(t *testing.T, ids ...string) {
	for _, id := range ids {
		if _, _, err := w.Send(t.Context(), &commandstate.Spec{ID: id, Payload: []byte(id)}, time.Hour, "d"); err != nil {
			t.Fatal(err)
		}
	}
	synctest.Wait()
}

// box is a connection; one that is mute acknowledges nothing.
type box struct {
	mu   sync.Mutex
	mute bool
	news broker.News
	got  []string
	wake chan struct{}
}

func (w *world) listen(ctx context.Context, mute bool) *box {
	b := &box{mute: mute, news: broker.News{Subscribed: true}, wake: make(chan struct{}, 1)}
	w.mu.Lock()
	w.boxes = append(w.boxes, b)
	holder := uint64(10 + len(w.boxes))
	w.mu.Unlock()
	go w.fetch(ctx, b, "d", holder)
	synctest.Wait()
	return b
}

func (b *box) change(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

func (b *box) News() broker.News {
	b.mu.Lock()
	defer b.mu.Unlock()
	news := b.news
	b.news, news.Filters = broker.News{}, []string{"$aws/commands/things/d/#"}
	return news
}

func (b *box) Changed() <-chan struct{} { return b.wake }
func (*box) Rest() bool                 { return false }

func (b *box) Send(m *session.Message, tag uint64, again bool) {
	b.change(func() {
		if b.got = append(b.got, string(m.Payload)+map[bool]string{true: " again"}[again]); !b.mute {
			b.news.Receipts = append(b.news.Receipts, broker.Receipt{Tag: tag})
		}
	})
}

func (b *box) has(t *testing.T, after time.Duration, want ...string) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.Equal(b.got, want) {
		t.Fatalf("the connection has %q, want %q", b.got, want)
	}
}

func TestLostResponsesOfTheShardNeitherLoseNorRepeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		idle, stop := context.WithCancel(t.Context())
		if w.listen(idle, false); w.entries != 0 {
			t.Errorf("a subscription that finds nothing costs %d entries", w.entries)
		}
		stop()
		synctest.Wait()
		var ids []string
		for i := range 3 * commandstate.Window {
			ids = append(ids, strings.Repeat("a", i+1))
		}
		w.give(t, ids...)
		w.lose = 5
		w.listen(t.Context(), false).has(t, time.Minute, ids...)
	})
}

func TestManyRequestsShareEntriesAndEachGetsItsResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		const devices = 300
		large := &commandstate.Spec{ID: "a", Payload: make([]byte, 20_000)} // more than one response holds
		for i := range devices {
			if _, _, err := w.Send(t.Context(), large, time.Hour, fmt.Sprint("d", i)); err != nil {
				t.Fatal(err)
			}
		}
		w.entries, w.slow = 0, time.Second
		var all sync.WaitGroup
		for i := range devices {
			all.Go(func() {
				take := commandstate.Take{Device: fmt.Sprint("d", i), Holder: 7, Filters: []string{"$aws/commands/#"}, Room: 1}
				response, err := w.callBatched(t.Context(), take.Device, take.Request(), i%2)
				if taken, _ := commandstate.ReadTaken(response); err != nil || len(taken.Commands) != 1 || taken.Commands[0].Device != take.Device {
					t.Errorf("%s takes %d commands, %v", take.Device, len(taken.Commands), err)
				}
			})
		}
		if all.Wait(); w.entries > 10 {
			t.Errorf("%d entries", w.entries)
		}
	})
}

func TestADeviceHasTimeToReportBeforeItGetsACommandAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		node, kill := context.WithCancel(t.Context())
		first := w.listen(node, true)
		w.give(t, "done", "lost")
		first.has(t, time.Minute, "done", "lost")
		kill()
		synctest.Wait()
		w.give(t, "next")
		second := w.listen(t.Context(), false)
		second.has(t, DoubtWait/2)
		if refusal, err := w.record(t.Context(), "d", "done", []byte(`{"status":"SUCCEEDED"}`), false); err != nil || refusal.Code != "" {
			t.Fatal(refusal, err)
		}
		second.has(t, DoubtWait/2, "lost again", "next")
	})
}

func TestTimeWithoutALeaderIsNoTimeToReport(t *testing.T) {
	const election = 10 * time.Second
	for name, c := range map[string]struct {
		asked func(left time.Duration) error
		after time.Duration
	}{
		"questions fail":      {func(left time.Duration) error { return map[bool]error{true: errors.New("no leader")}[left > 0] }, DoubtWait},
		"questions wait":      {func(left time.Duration) error { time.Sleep(left); return nil }, DoubtWait},
		"questions stay slow": {func(time.Duration) error { time.Sleep(2 * probeSlow); return nil }, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				node, kill := context.WithCancel(t.Context())
				w.listen(node, true)
				w.give(t, "lost")
				kill()
				synctest.Wait()
				begin := time.Now()
				w.asked = func() error {
					if since := time.Since(begin); since > 0 {
						return c.asked(election - since)
					}
					return nil
				}
				second := w.listen(t.Context(), false)
				if c.after == DoubtWait {
					second.has(t, election+DoubtWait/2)
				}
				second.has(t, c.after, "lost again")
			})
		})
	}
}
