package inputmem

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func upload(b *Budget, size int) (*http.Request, func()) {
	return b.Charging(httptest.NewRequest(http.MethodPost, "/", strings.NewReader(strings.Repeat("x", size))))
}

func TestLargeUploadsTakeTurnsAndSmallOnesPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(8 << 20)
		var whole atomic.Int32
		proceed := make(chan struct{})
		for range 50 {
			go func() {
				r, release := upload(b, 1<<20)
				defer release()
				if body, _ := io.ReadAll(r.Body); len(body) == 1<<20 {
					whole.Add(1)
				}
				<-proceed
			}()
		}
		synctest.Wait()
		if n := whole.Load(); n < 1 || n > 2 {
			t.Errorf("%d bodies are in memory, want 1 or 2", n)
		}
		r, release := upload(b, freeBytes)
		if _, err := io.ReadAll(r.Body); err != nil {
			t.Error(err)
		}
		release()
		close(proceed)
		synctest.Wait()
		if n := whole.Load(); n != 50 {
			t.Errorf("%d of 50 bodies were read", n)
		}
	})
}

func TestAStreamHoldsOnlyItsCurrentMessage(t *testing.T) {
	b := NewBudget(2 << 20)
	r, release := upload(b, 8<<20)
	defer release()
	for range 128 {
		if _, err := io.CopyN(io.Discard, r.Body, 64<<10); err != nil {
			t.Fatal(err)
		}
		UploadOf(r.Context()).Consumed(64 << 10)
	}
	if !b.growing.TryAcquire(b.half) || !b.whole.TryAcquire(b.half) {
		t.Error("the stream holds room between its messages")
	}
}
