package httpingest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"

	"github.com/klauspost/compress/s2"
	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/api/v1/reply"
	"github.com/sluice-iot/sluice/telemetry/remotewrite"
)

// prometheusLabels name the device of a series, the first one that is there. Exporters have their own
// use for the others, so instance comes first.
var prometheusLabels = []string{"instance", "host", "hostname", "device_id", "device"}

// remoteWrite serves POST /api/v1/write.
type remoteWrite struct {
	s *Server
	// memory bounds the requests that are decompressed at a time: a block of snappy has to be read as
	// a whole.
	memory *semaphore.Weighted
}

func (rw *remoteWrite) post(w http.ResponseWriter, r *http.Request, p *params) error {
	if err := p.err(); err != nil {
		return err
	}
	version, err := remoteWriteVersion(r.Header)
	if err != nil {
		return err
	}
	request, release, err := rw.read(r)
	if err != nil {
		var p *reply.Problem
		if errors.As(err, &p) {
			return retryable(p)
		}
		return err
	}
	defer release()
	s := rw.s
	s.metrics.Received(int64(len(request)))
	rule, warn := s.seriesRule(r, p, "prometheus", prometheusLabels)
	reader := remotewrite.NewReader(request, version, rule)
	var malformed error
	counts, err := s.publish(r, payloads(func(dst []byte) ([]byte, int, error) {
		payload, number, err := reader.Next(dst)
		if err != nil && err != io.EOF {
			malformed, err = fmt.Errorf("series %d: %w", number, err), io.EOF
		}
		return payload, number, err
	}), "")
	warn(w.Header())
	rw.count(&reader.Stats)
	if v := verdict(&counts); err != nil || v == http.StatusServiceUnavailable || v == http.StatusTooManyRequests {
		return retryable(s.backend.Problem(r.Context(), s.answer(r.Context(), w, counts, err)))
	}
	warnExpired(w.Header(), &counts)
	written(w.Header(), reader.Accepted, &counts)
	if malformed != nil {
		return reply.Invalidf("%v; the Written headers count the samples stored before the error", malformed)
	}
	if reader.Stats.Rejected+counts.Quarantined+counts.Refused > 0 {
		return reply.Invalidf("%s", rejectedSeries(reader, &counts))
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// remoteWriteVersion reads the headers that say what a body is.
func remoteWriteVersion(h http.Header) (remotewrite.Version, error) {
	if e := h.Get("Content-Encoding"); e != "" && !strings.EqualFold(e, "snappy") {
		return 0, reply.Problemf(http.StatusUnsupportedMediaType, "unsupported Content-Encoding %q: use snappy", e)
	}
	text := h.Get("Content-Type")
	media, parameters, err := mime.ParseMediaType(text)
	mode := parameters["mode"] // the known ones need no memory of earlier requests
	if err == nil && media == "application/x-protobuf" && (mode == "" || mode == "none" || mode == "stateless" || mode == "stateless-st") {
		switch parameters["proto"] {
		case "", "prometheus.WriteRequest":
			return remotewrite.V1, nil
		case "io.prometheus.write.v2.Request":
			return remotewrite.V2, nil
		}
	}
	return 0, reply.Problemf(http.StatusUnsupportedMediaType, "unsupported Content-Type %q: use application/x-protobuf with proto=prometheus.WriteRequest or proto=io.prometheus.write.v2.Request; only stateless mode is supported", text)
}

// read returns the decompressed request; release ends its use.
func (rw *remoteWrite) read(r *http.Request) (request []byte, release func(), err error) {
	s := rw.s
	most := s.cfg.WholeBytesMax
	if r.ContentLength > most {
		return nil, nil, bodyTooLong(most)
	}
	weight := r.ContentLength
	if weight < 0 {
		weight = most
	}
	// What is waiting for its memory has none yet, so requests never wait for each other.
	head := make([]byte, 10)
	n, err := io.ReadFull(r.Body, head)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && err != io.EOF {
		return nil, nil, BodyError(err, 0, s.cfg.ProgressTimeout)
	}
	size, err := s2.DecodedLen(head[:n])
	if err != nil {
		return nil, nil, reply.Invalidf("cannot decompress the request body: use the snappy block format")
	}
	if int64(size) > most {
		return nil, nil, bodyTooLong(most)
	}
	weight += int64(size)
	wait, cancel := context.WithTimeout(r.Context(), s.cfg.CommitTimeout)
	defer cancel()
	if rw.memory.Acquire(wait, weight) != nil {
		return nil, nil, ErrBusy
	}
	release = func() { rw.memory.Release(weight) }
	packed := bytes.NewBuffer(make([]byte, 0, max(r.ContentLength, 0)+bytes.MinRead))
	packed.Write(head[:n])
	if _, err = packed.ReadFrom(&cappedReader{r: r.Body, limit: most, left: most - int64(n)}); err == nil {
		if request, err = s2.Decode(nil, packed.Bytes()); err == nil {
			return request, release, nil
		}
		err = &encodingError{err}
	}
	release()
	return nil, nil, BodyError(err, 0, s.cfg.ProgressTimeout)
}

// written tells senders of version 2 what was taken; those of version 1 do not look.
// The cluster reports messages, not samples: if it stores only some, each of the others counts as one sample or histogram.
func written(h http.Header, accepted remotewrite.Accepted, c *reply.Counts) {
	notStored := c.Quarantined + c.Refused
	if notStored > 0 && c.Applied+c.Duplicate == 0 {
		accepted = remotewrite.Accepted{}
	}
	samples := max(0, accepted.Samples-notStored)
	histograms := max(0, accepted.Histograms-max(0, notStored-accepted.Samples))
	h.Set("X-Prometheus-Remote-Write-Samples-Written", strconv.Itoa(samples))
	h.Set("X-Prometheus-Remote-Write-Histograms-Written", strconv.Itoa(histograms))
	h.Set("X-Prometheus-Remote-Write-Exemplars-Written", "0")
}

// count lets the operator see what became no reading.
func (rw *remoteWrite) count(stats *remotewrite.Stats) {
	for kind, n := range map[string]int{
		"exemplar": stats.Exemplars, "histogram_buckets": stats.Histograms, "stale": stats.Stale, "not_finite": stats.NotFinite, "rejected": stats.Rejected,
	} {
		if n > 0 {
			rw.s.metrics.Unread(kind, n)
		}
	}
}

func rejectedSeries(reader *remotewrite.Reader, c *reply.Counts) string {
	var parts []string
	for _, e := range reader.Rejected() {
		parts = append(parts, fmt.Sprintf("series %d: %s", e.Series, e.Reason))
	}
	for _, e := range c.Errors {
		parts = append(parts, fmt.Sprintf("starting at series %d: %s", e.Line, e.Reason))
	}
	if len(parts) > influxLinesShown {
		parts = append(parts[:influxLinesShown], "and more")
	}
	return fmt.Sprintf("%d samples were rejected, all others were stored: %s", reader.Stats.Rejected+c.Quarantined+c.Refused, strings.Join(parts, "; "))
}
