package coap

import (
	"slices"
	"strings"
	"time"

	"github.com/plgd-dev/go-coap/v3/message"
	"github.com/plgd-dev/go-coap/v3/message/codes"
)

// block is the value of a Block1 or Block2 option.
type block struct {
	offset   int
	exponent uint32
	more     bool
}

const (
	exponentMax = 6 // 1,024 bytes
	// blockOptionsBytes covers Content-Format, Max-Age, Block2 and the payload marker of a response.
	blockOptionsBytes = 8
)

func (b block) size() int { return 16 << b.exponent }

func (b block) value() uint32 {
	v := uint32(b.offset/b.size())<<4 | b.exponent
	if b.more {
		v |= 8
	}
	return v
}

func (r *request) block(id message.OptionID) (b block, present bool, err error) {
	v, present := r.number(id)
	if !present {
		return block{exponent: exponentMax}, false, nil
	}
	b = block{exponent: v & 7, more: v&8 != 0}
	if b.exponent > exponentMax {
		return b, true, failure(codes.BadRequest, "the block size exceeds 1024")
	}
	b.offset = int(v>>4) * b.size()
	return b, true, nil
}

// transferKey omits the token, which clients may change from block to block.
type transferKey struct {
	peer      peerID
	path, tag string
}

// transfer is the received part of an upload, or the whole body of a download.
type transfer struct {
	body []byte
	at   time.Time
}

func (s *Server) transferred(key transferKey) []byte {
	if t, ok := s.transfers.Get(key); ok && !expired(t.at) {
		return t.body
	}
	return nil
}

func (s *Server) keep(key transferKey, body []byte) {
	s.transfers.Put(key, &transfer{body, time.Now()}, int64(entryBytes+len(key.path)+cap(body)))
}

// upload calls store once the body is complete.
func (s *Server) upload(r *request, store func(body []byte) error) (*response, error) {
	b, blockwise, err := r.block(message.Block1)
	if err != nil {
		return nil, err
	}
	if announced, _ := r.number(message.Size1); max(int64(announced), int64(b.offset+len(r.Payload))) > int64(s.cfg.PayloadBytesMax) {
		return nil, failure(codes.RequestEntityTooLarge, "the payload exceeds %d bytes", s.cfg.PayloadBytesMax).with(message.Size1, uint32(s.cfg.PayloadBytesMax))
	}
	if !blockwise {
		return &response{code: codes.Changed}, store(r.Payload)
	}
	key := transferKey{r.id, r.path, strings.Join(r.values(message.RequestTag), "")}
	earlier, err := s.addBlock(key, b, r.Payload)
	if err != nil || b.more {
		return (&response{code: codes.Continue}).with(message.Block1, b.value()), err
	}
	if !s.inflight.TryAcquire(int64(len(earlier))) {
		return nil, overloaded()
	}
	defer s.inflight.Release(int64(len(earlier)))
	if err := store(slices.Concat(earlier, r.Payload)); err != nil {
		return nil, err // the earlier blocks remain for a retransmission of the last one
	}
	s.transfers.Delete(key)
	return (&response{code: codes.Changed}).with(message.Block1, b.value()), nil
}

// addBlock returns the earlier blocks, and keeps this one if more follow.
func (s *Server) addBlock(key transferKey, b block, payload []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	body := s.transferred(key)
	switch {
	case b.offset > len(body):
		return nil, failure(codes.RequestEntityIncomplete, "a block is missing: restart at block 0")
	case b.more && len(payload) != b.size():
		return nil, failure(codes.BadRequest, "the block has %d bytes instead of %d", len(payload), b.size())
	case b.offset < len(body):
		body = body[:b.offset:b.offset] // another request may still read the rest
	}
	if b.more {
		s.keep(key, append(body, payload...))
	}
	return body, nil
}

// download calls load for the first block, and reduces the block size to the limit of the reply.
func (s *Server) download(r *request, load func() ([]byte, error)) (*response, error) {
	b, blockwise, err := r.block(message.Block2)
	if err != nil {
		return nil, err
	}
	key, room := transferKey{peer: r.id, path: r.path}, r.replyBytes-headerBytes-len(r.Token)-blockOptionsBytes
	body := s.transferred(key)
	if b.offset == 0 {
		if body, err = load(); err != nil {
			return nil, err
		}
		if len(body) == 0 || !blockwise && len(body) <= room {
			return &response{code: codes.Content, payload: body}, nil
		}
	} else if b.offset >= len(body) {
		return nil, failure(codes.RequestEntityIncomplete, "no such block: restart at block 0")
	}
	s.keep(key, body)
	for b.exponent > 0 && b.size() > room {
		b.exponent--
	}
	end := min(b.offset+b.size(), len(body))
	b.more = end < len(body)
	return (&response{code: codes.Content, payload: body[b.offset:end]}).with(message.Block2, b.value()), nil
}
