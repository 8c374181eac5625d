package httpingest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/api/v1/reply"
	"github.com/sluice-iot/sluice/internal/lib/inputmem"
	"github.com/sluice-iot/sluice/telemetry"
)

// headerWriteToken repeats reply.Counts.Token where it is short enough for a header: a
// body that touches a few hundred shards has it in its answer alone.
const (
	headerWriteToken = "Sluice-Write-Token"
	tokenHeaderMax   = 2048
)

// quotaRetryAfter is suggested when the cluster refuses for want of room: disks
// do not empty within seconds.
const quotaRetryAfter = 30 * time.Second

// line is one message under way. It is used again after its outcome came in.
type line struct {
	publish telemetry.Publish
	buf     []byte
	decoded []telemetry.Message // replaces buf if not empty
	server  *Server
	tally   *tally
	number  int
	weight  int64
	done    func(telemetry.Result) // method value, made once
}

func newLine() *line {
	l := &line{}
	l.done = l.finish
	return l
}

// decodingSplitter can deliver some messages without a payload.
type decodingSplitter struct {
	splitter
	decode func(dst []telemetry.Message) (messages []telemetry.Message, number, bytes int) // may be nil
}

// read takes the next messages of a body.
func (l *line) read(source decodingSplitter) (number int, err error) {
	if source.decode != nil {
		var bytes int
		if l.decoded, number, bytes = source.decode(l.decoded); len(l.decoded) > 0 {
			l.weight = min(int64(bytes), l.server.cfg.InflightBytesMax)
			return number, nil
		}
	}
	l.buf, number, err = source.next(l.buf[:0])
	l.weight = int64(len(l.buf))
	return number, err
}

func (l *line) finish(r telemetry.Result) {
	s, t, number := l.server, l.tally, l.number
	s.inflight.Release(l.weight)
	l.recycle()
	t.record(number, &r)
}

// recycle forgets everything but the buffers.
func (l *line) recycle() {
	s := l.server
	*l = line{buf: l.buf[:0], decoded: l.decoded[:0], done: l.done}
	s.lines.Put(l)
}

func (s *Server) postTelemetry(w http.ResponseWriter, r *http.Request, p *params) error {
	if err := p.err(); err != nil {
		return err
	}
	key, err := s.scopedKey(r)
	if err != nil {
		return err
	}
	messages, err := s.bodySplitter(r.Header)
	if err != nil {
		return err
	}
	if r.ContentLength > s.cfg.BodyBytesMax {
		return bodyTooLong(s.cfg.BodyBytesMax)
	}
	raw, release, err := Decompress(r)
	if err != nil {
		return err
	}
	defer release()
	body := newCappedReader(raw, s.cfg.BodyBytesMax)
	defer func() { s.metrics.Received(body.n) }()
	if key == "" {
		counts, err := s.publish(r, messages(body), "")
		if err == nil && body.n == 0 {
			err = reply.Invalidf("request body is empty: send one message per line, or an array of messages")
		}
		return s.answer(r.Context(), w, counts, err)
	}
	return s.publishOnce(w, r, body, messages, key)
}

// publishOnce is publish for a request with an Idempotency-Key.
func (s *Server) publishOnce(w http.ResponseWriter, r *http.Request, body io.Reader, messages func(io.Reader) splitter, key string) error {
	known, first, err := s.answers.begin(key)
	if err != nil {
		return err
	}
	hash := xxh3.New()
	if !first {
		if _, err := io.Copy(hash, body); err != nil {
			return s.answer(r.Context(), w, reply.Counts{}, BodyError(err, 0, s.cfg.ProgressTimeout))
		}
		if hash.Sum128() != known.body {
			return reply.Problemf(http.StatusUnprocessableEntity, "this Idempotency-Key was used with a different body: use a new key for every new request")
		}
		s.metrics.Replayed()
		w.Header().Set("Idempotency-Replayed", "true")
		return s.answer(r.Context(), w, known.counts, nil)
	}
	final := false
	defer func() {
		if !final {
			s.answers.forget(key)
		}
	}()
	counts, err := s.publish(r, messages(io.TeeReader(body, hash)), key)
	if final = err == nil && verdict(&counts) != http.StatusServiceUnavailable && verdict(&counts) != http.StatusTooManyRequests; final {
		s.answers.finish(key, hash.Sum128(), counts)
	}
	return s.answer(r.Context(), w, counts, err)
}

// publish sends every message of a body on its way and waits for the outcomes.
// The error is about the body, or the client being gone; the counts hold in any
// case.
func (s *Server) publish(r *http.Request, messages splitter, key string) (reply.Counts, error) {
	ctx, t := r.Context(), newTally()
	timer := time.NewTimer(s.cfg.CommitTimeout)
	defer timer.Stop()
	now := s.backend.Now
	if key != "" {
		delay := waited(ctx)
		now = func() int64 { return s.backend.Now() - delay }
	}
	source, _ := messages.(decodingSplitter)
	source.splitter = &clocklessJoiner{from: messages, tally: t, now: now(), bytesMax: int(min(telemetry.PayloadBytesMax, s.cfg.InflightBytesMax))}
	number, err := s.submit(r, source, key, now, t, timer)
	gone := ctx.Done()
	var timeout net.Error
	stalled := errors.As(err, &timeout) && timeout.Timeout()
	if stalled {
		gone = nil // net/http ends the context of a read that timed out, but somebody may listen
	}
	for t.openCount() > 0 && t.wait(gone, timer, s.cfg.CommitTimeout) {
	}
	counts := t.settle(s.backend.ClusterID())
	s.metrics.Outcomes(&counts)
	if ctx.Err() != nil && !stalled {
		return counts, ctx.Err()
	}
	return counts, BodyError(err, number, s.cfg.ProgressTimeout)
}

// submit reads the body to its end, or to the first unknown outcome.
func (s *Server) submit(r *http.Request, source decodingSplitter, key string, now func() int64, t *tally, timer *time.Timer) (number int, err error) {
	ctx, parent := r.Context(), r.Header.Get("Traceparent")
	order := new(telemetry.Order)
	upload := inputmem.UploadOf(ctx)
	for n := 0; ; n++ {
		upload.Consumed(int64(s.cfg.MessageBytesMax)) // the previous message counts as in flight
		if n == tracedLinesMax {
			parent = unsampled(parent)
		}
		l := s.lines.Get().(*line)
		l.server = s
		number, err = l.read(source)
		if err != nil {
			if errors.Is(err, errTooLong) {
				t.refuse(number, telemetry.RefusalTooLarge, s.TooLong("", l.buf, parent))
				continue // without its buffer, which is large
			}
			l.recycle()
			if err == io.EOF {
				err = nil
			}
			return number, err
		}
		if !s.reserve(ctx, l, t, timer) {
			l.recycle()
			return number, nil
		}
		l.tally, l.number = t, number
		l.publish = telemetry.Publish{Payload: l.buf, Decoded: l.decoded, Received: now(), QoS: 1, Token: true, TraceParent: parent}
		l.publish.Order = order
		l.publish.RemoteAddr = r.RemoteAddr
		if key != "" {
			l.publish.Client, l.publish.PacketID, l.publish.Dup = keyOfLine(key, number), uint16(number), true
		}
		s.backend.Publish(ctx, &l.publish, l.done)
	}
}

// keyOfLine tells line 1 from line 65,537, which have the same packet id.
func keyOfLine(key string, number int) string {
	if number>>16 == 0 {
		return key
	}
	return key + "#" + strconv.Itoa(number>>16)
}

// reserve waits for a place among the messages in flight, those of this request
// and the bytes of all. false: read no further; the message was not begun, and
// the client will have to send it again.
func (s *Server) reserve(ctx context.Context, l *line, t *tally, timer *time.Timer) bool {
	for {
		ok, stopped := t.begin()
		if ok {
			break
		}
		if stopped || !t.wait(ctx.Done(), timer, s.cfg.CommitTimeout) {
			t.unknown()
			return false
		}
	}
	if s.inflight.TryAcquire(l.weight) {
		return true
	}
	wait, cancel := context.WithTimeout(ctx, s.cfg.CommitTimeout)
	defer cancel()
	if s.inflight.Acquire(wait, l.weight) == nil {
		return true
	}
	l.weight = 0
	t.record(0, &telemetry.Result{Unknown: 1})
	return false
}

// BodyError turns what ended a body early into a problem.
func BodyError(err error, number int, progressTimeout time.Duration) error {
	var tooLong *bodyTooLongError
	var envelope *envelopeError
	var encoding *encodingError
	var timeout net.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &tooLong):
		return bodyTooLong(tooLong.limit)
	case errors.As(err, &envelope):
		return reply.Invalidf("%s; earlier messages were processed and are included in the counts", envelope.text)
	case errors.As(err, &encoding):
		return reply.Invalidf("cannot decompress the request body after message %d (%v): compress it again", number, encoding)
	case errors.As(err, &timeout) && timeout.Timeout():
		return reply.Problemf(http.StatusRequestTimeout, "request body stalled for %s after message %d: send it without pauses, or in several requests", progressTimeout, number)
	}
	return reply.Invalidf("request body was truncated after message %d (%v): send it again", number, err)
}

func bodyTooLong(limit int64) error {
	return reply.Problemf(http.StatusRequestEntityTooLarge, "request body exceeds %d bytes: send it in several requests", limit)
}

// verdict is the status for a whole body by its outcomes.
func verdict(c *reply.Counts) int {
	good := c.Applied + c.Duplicate
	switch {
	case c.Unknown > 0:
		return http.StatusServiceUnavailable
	case c.Refusals[telemetry.RefusalQuota] > 0:
		return http.StatusTooManyRequests
	case c.Received > 0 && good == 0 && c.Refusals[telemetry.RefusalTooLarge] == c.Received:
		return http.StatusRequestEntityTooLarge
	case c.Received > 0 && good == 0:
		return http.StatusUnprocessableEntity
	}
	return http.StatusOK
}

// answer writes the counts, inside a problem where they are no success.
func (s *Server) answer(ctx context.Context, w http.ResponseWriter, c reply.Counts, cause error) error {
	if c.Errors == nil {
		c.Errors = []reply.LineError{}
	}
	if c.Token != "" && len(c.Token) <= tokenHeaderMax {
		w.Header().Set(headerWriteToken, c.Token)
	}
	warnExpired(w.Header(), &c)
	var p *reply.Problem
	if errors.As(cause, &p) {
		p.Counts = &c
		return p
	}
	if cause != nil {
		return cause
	}
	status := verdict(&c)
	switch status {
	case http.StatusOK:
		writeJSON(w, status, &c)
		return nil
	case http.StatusServiceUnavailable:
		why := ""
		if err := s.backend.Ready(ctx); err != nil {
			why = fmt.Sprintf(" (%v)", err)
		}
		p = reply.Problemf(status, "the outcome of %d messages is unknown%s: send the same body again, duplicates are detected", c.Unknown, why)
		p.RetryAfter = reply.RetryAfterDefault
	case http.StatusTooManyRequests:
		p = reply.Problemf(status, "%s has no capacity for %d messages: send the same body again later", s.cfg.Name, c.Refusals[telemetry.RefusalQuota])
		if slices.ContainsFunc(c.Errors, func(e reply.LineError) bool { return e.Reason == telemetry.ReasonNoMemory }) {
			p.Detail += "; " + telemetry.ReasonNoMemory // other protocols show only the detail
		}
		p.RetryAfter = quotaRetryAfter
	case http.StatusRequestEntityTooLarge:
		p = reply.Problemf(status, "every message exceeds %d bytes: split them", s.cfg.MessageBytesMax)
	default:
		p = reply.Problemf(status, "none of the %d messages is valid telemetry: see errors for the reasons and /api/v1/quarantine for the payloads", c.Received)
	}
	p.Counts = &c
	return p
}

// tracedLinesMax is how many messages of a request get spans because its traceparent asks for them: an import has millions.
const tracedLinesMax = 100

// unsampled is a traceparent without the flag that asks for spans.
func unsampled(parent string) string {
	const flags = len("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-")
	if len(parent) < flags+2 {
		return parent
	}
	return parent[:flags] + "00" + parent[flags+2:]
}
