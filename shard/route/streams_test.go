package route

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/query/stream"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const streamNode = "n0.00000001"

var (
	errMoved = &rpc.NotLeaderError{Leader: streamNode}
	errReset = errors.New("connection reset")
)

// interruptedHost runs queries that take several polls. Each of the first ones ends with the next of its interruptions.
type interruptedHost struct {
	leaderless
	server        stream.Server
	interruptions []error
	frameFirst    bool // an interrupted query has already sent a frame
	opened        int
	resetPoll     bool
}

func (h *interruptedHost) Leader(telemetry.ShardID) (string, bool) { return streamNode, true }

func (h *interruptedHost) Respond(ctx context.Context, _ uint32, request []byte) []byte {
	id := wire.NewReader(request[1:]).Uint()
	switch {
	case request[0] == rpc.CancelStream:
		h.server.Cancel(id)
		return rpc.AppendResponse(nil, nil, nil)
	case request[0] == rpc.PollStream && h.resetPoll:
		return nil
	case request[0] == rpc.PollStream:
		response, err := h.server.Poll(ctx, id)
		return rpc.AppendResponse(nil, response, err)
	}
	var interruption error
	if h.opened < len(h.interruptions) {
		interruption = h.interruptions[h.opened]
	}
	h.opened++
	h.resetPoll = errors.Is(interruption, errReset)
	response, err := h.server.Open(ctx, func(_ context.Context, out *stream.Writer) error {
		time.Sleep(2 * time.Second)
		if interruption == nil {
			return out.Write([]byte("result"))
		}
		if h.frameFirst {
			return errors.Join(out.Write([]byte("part")), out.Write(make([]byte, 1<<20)), interruption)
		}
		return interruption
	})
	return rpc.AppendResponse(nil, response, err)
}

func TestInterruptedQueryIsRepeated(t *testing.T) {
	for _, c := range []struct {
		name          string
		interruptions []error
		frameFirst    bool
		frames        []string
		opened        int
		failure       string
	}{
		{name: "the leader moves away and back", interruptions: []error{errMoved, errMoved, errMoved}, frames: []string{"result"}, opened: 4},
		{name: "moves and failures", interruptions: []error{errReset, errMoved, errReset, errMoved}, frames: []string{"result"}, opened: 5},
		{name: "nodes keep failing", interruptions: slices.Repeat([]error{errReset}, 99), opened: streamAttempts, failure: "stopped responding"},
		{name: "the leader keeps moving", interruptions: slices.Repeat([]error{errMoved}, 99), opened: streamMovesMax + 1, failure: "leader changed"},
		{name: "a frame has been used", interruptions: []error{errMoved}, frameFirst: true, frames: []string{"part"}, opened: 1, failure: "leader changed"},
	} {
		synctest.Test(t, func(t *testing.T) {
			host := &interruptedHost{interruptions: c.interruptions, frameFirst: c.frameFirst}
			defer host.server.Close()
			router := New(streamNode, host, unasked{}, directory{[]string{streamNode}})
			var frames []string
			err := router.EachFrame(t.Context(), 1, rpc.StreamPromQL, nil, func(frame []byte) error {
				frames = append(frames, string(frame))
				return nil
			})
			if !slices.Equal(frames, c.frames) || host.opened != c.opened {
				t.Errorf("%s: frames %.20q after %d attempts, want %q after %d", c.name, frames, host.opened, c.frames, c.opened)
			}
			if c.failure == "" && err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
			if c.failure != "" && (!errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), c.failure)) {
				t.Errorf("%s: error %v, want an unavailable store with %q", c.name, err, c.failure)
			}
		})
	}
}
