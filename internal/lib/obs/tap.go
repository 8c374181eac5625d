package obs

import (
	"context"
	"log/slog"
	"sync/atomic"
)

// OnError gives f every line of level ERROR or above that is written, so repeats only as their sums. f does not block or log.
func (l *Log) OnError(f func(slog.Record)) { l.tap.Store(&f) }

// tapped is a handler whose errors somebody else may want, too.
type tapped struct {
	slog.Handler
	tap *atomic.Pointer[func(slog.Record)]
}

// Handle implements slog.Handler.
func (h tapped) Handle(ctx context.Context, r slog.Record) error {
	if f := h.tap.Load(); f != nil && r.Level >= slog.LevelError {
		(*f)(r)
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h tapped) WithAttrs(attrs []slog.Attr) slog.Handler {
	return tapped{h.Handler.WithAttrs(attrs), h.tap}
}

// WithGroup implements slog.Handler.
func (h tapped) WithGroup(name string) slog.Handler { return tapped{h.Handler.WithGroup(name), h.tap} }
