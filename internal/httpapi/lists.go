package httpapi

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"io"
)

// ListBufferBytes is how much of a list is collected before it is sent.
const ListBufferBytes = 32 << 10

// CutPage cuts what was asked for with one entry more than the limit: that entry
// says that there is a next page.
func CutPage[T any](entries []T, limit int, cursor func(*T) string) ([]T, string) {
	if len(entries) <= limit {
		return NotNil(entries), ""
	}
	return entries[:limit], cursor(&entries[limit-1])
}

// ListPage answers a request whose parameters are in q, which asks for one entry more than the limit.
func ListPage[Q, T any](ctx context.Context, s *Server, p *Params, limit int, q Q, ask func(context.Context, Q) ([]T, error), cursor func(*T) string) (entries []T, next string, err error) {
	if err := p.Err(); err != nil {
		return nil, "", err
	}
	release, err := s.AcquireRead(ctx)
	if err != nil {
		return nil, "", err
	}
	defer release()
	if entries, err = ask(ctx, q); err != nil {
		return nil, "", err
	}
	entries, next = CutPage(entries, limit, cursor)
	return entries, next, nil
}

// MarshalBody writes a response as encoding/json would, but in pieces: a page of 100,000 entries is never held as text.
func MarshalBody(w io.Writer, v any) error {
	return jsonv2.MarshalEncode(jsontext.NewEncoder(w, json.DefaultOptionsV1(), jsontext.EscapeForHTML(false)), v)
}
