package httpapi

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
)

func TestBrokenPipeIsAnErrorOnlyWhileTheClientWaits(t *testing.T) {
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []struct {
		ctx   context.Context
		cause error
		want  int
	}{
		{gone, syscall.EPIPE, StatusClientClosed},
		{gone, syscall.ECONNRESET, StatusClientClosed},
		{gone, syscall.EIO, http.StatusInternalServerError},
		{t.Context(), syscall.EPIPE, http.StatusInternalServerError},
	} {
		var log strings.Builder
		s := &Server{Logger: slog.New(slog.NewTextHandler(&log, nil))}
		got := s.Problem(c.ctx, &net.OpError{Op: "write", Err: c.cause}).Status
		if got != c.want || (log.Len() == 0) != (c.want == StatusClientClosed) {
			t.Errorf("%v with context error %v: status %d, want %d; log %q", c.cause, c.ctx.Err(), got, c.want, &log)
		}
	}
}
