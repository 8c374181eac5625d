package httpingest

import (
	"io"
	"mime"
	"net/http"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/senml"
)

// bodySplitter decides from Content-Type how a body is cut into messages.
func (s *Server) bodySplitter(h http.Header) (func(io.Reader) splitter, error) {
	read := senml.JSON
	switch media, _, _ := mime.ParseMediaType(h.Get("Content-Type")); media {
	case senml.TypeCBOR, senml.TypeStreamCBOR:
		read = senml.CBOR
	case senml.TypeJSON, senml.TypeStreamJSON:
	default:
		lines, err := BodyIsLines(h)
		return func(r io.Reader) splitter { return newSplitter(r, lines, s.cfg.MessageBytesMax, s.cfg.ReadBufferBytes) }, err
	}
	return func(r io.Reader) splitter {
		return &senmlSplitter{body: r, read: read, now: s.backend.Now, max: s.cfg.MessageBytesMax}
	}, nil
}

// senmlSplitter takes a pack as one message, because a record counts on those before it.
type senmlSplitter struct {
	body io.Reader
	read func(b *telemetry.Builder, device string, pack []byte, received int64) error
	now  func() int64
	max  int
	done bool
}

func (s *senmlSplitter) next(buf []byte) ([]byte, int, error) {
	if s.done {
		return nil, 1, io.EOF
	}
	s.done = true
	pack, err := io.ReadAll(io.LimitReader(s.body, int64(s.max)+1))
	if err != nil {
		return nil, 0, err
	}
	if len(pack) > s.max {
		return nil, 1, errTooLong
	}
	if len(pack) == 0 {
		return nil, 0, io.EOF
	}
	var b telemetry.Builder
	if err := s.read(&b, "", pack, s.now()); err != nil {
		return nil, 0, &envelopeError{"SenML: " + err.Error()}
	}
	if b.Count() == 0 {
		return nil, 0, io.EOF
	}
	return append(buf, b.Payload()...), 1, nil
}
