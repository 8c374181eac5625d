package archive

import (
	"math"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
)

// TestARefusalIsTroubleBeforeTheFirstCopy: a bucket that refuses objects is told of in the
// first round, a day before there is anything to copy, and until it takes them.
func TestARefusalIsTroubleBeforeTheFirstCopy(t *testing.T) {
	for _, c := range []struct {
		name    string
		refuses func(r *http.Request) bool
	}{
		{"list", func(r *http.Request) bool { return r.Method == http.MethodGet }},
		{"upload", func(r *http.Request) bool { return r.Method != http.MethodGet }},
	} {
		t.Run(c.name, func(t *testing.T) {
			var allowed atomic.Bool
			bucket := server(t, func(r *http.Request) bool { return !allowed.Load() && c.refuses(r) })
			r := newReplica(t, bucket, storeDir(t), HoldConfig{Max: 100 * time.Hour})
			write(t, r.files, 0, 1)
			for _, now := range []int{0, 1} {
				if err := r.Round(t.Context(), hours(now)); err == nil {
					t.Fatal("a refusal is no error")
				}
			}
			got := r.Trouble()
			if got.Err == nil || !strings.Contains(got.Err.Error(), "AccessDenied: explicit deny in a resource-based policy") || !strings.Contains(got.Err.Error(), c.name+" ") {
				t.Fatalf("trouble: %+v", got)
			}
			if want := hours(1 + 24 + 100); !got.Since.Equal(hours(0)) || !got.Loss.Equal(want) {
				t.Errorf("since %v until %v, want %v until %v", got.Since, got.Loss, hours(0), want)
			}
			r.showLoss(hours(2))
			if left := testutil.ToFloat64(r.metrics.lossLeft); left != 123*3600 {
				t.Errorf("%v s left, want 123 hours", left)
			}
			allowed.Store(true)
			if err := r.Round(t.Context(), hours(2)); err != nil || r.Trouble() != (Trouble{}) {
				t.Errorf("trouble remains: %+v, %v", r.Trouble(), err)
			}
		})
	}
}

// TestWhatIsCopiedIsNotInDanger, and neither is what another node copies.
func TestWhatIsCopiedIsNotInDanger(t *testing.T) {
	r := newReplica(t, server(t), storeDir(t), HoldConfig{Max: 100 * time.Hour})
	write(t, r.files, 0, 10)
	if err := r.Round(t.Context(), hours(30)); err != nil {
		t.Fatal(err)
	}
	r.showLoss(hours(30))
	if left := testutil.ToFloat64(r.metrics.lossLeft); !math.IsInf(left, 1) {
		t.Errorf("%v s left of rows that are copied", left)
	}
	write(t, r.files, 10, 12)
	for _, c := range []struct {
		leads bool
		want  float64
	}{{true, 3600 * (11 + 24 + 100 - 30)}, {false, math.Inf(1)}} {
		r.leads = c.leads
		if err := r.Round(t.Context(), hours(10)); err != nil { // before these are to be copied
			t.Fatal(err)
		}
		r.showLoss(hours(30))
		if left := testutil.ToFloat64(r.metrics.lossLeft); left != c.want {
			t.Errorf("leads %v: %v s left, want %v", c.leads, left, c.want)
		}
	}
}

// TestALossIsToldForAWeek, whether rows were to wait for the archive or not.
func TestALossIsToldForAWeek(t *testing.T) {
	for _, wait := range []time.Duration{0, 10 * time.Hour} {
		r := newReplica(t, &broken{server(t), 0}, storeDir(t), HoldConfig{Max: wait})
		write(t, r.files, 0, 60)
		if err := r.Round(t.Context(), hours(26)); err == nil { // lists the archive, copies nothing
			t.Fatal("an archive that is away is no error")
		}
		r.expire(hours(25 + int(wait.Hours()) + 1))
		lost := r.hold.Lost(time.Now())
		if lost.Rows != 2*2*10 || lost.Received.Before(hours(1)) || lost.Received.After(hours(2)) {
			t.Errorf("wait of %v: lost %+v, want 40 rows", wait, lost)
		}
		if lost := r.hold.Lost(time.Now().Add(lossTold)); lost != (Lost{}) {
			t.Errorf("told after a week: %+v", lost)
		}
	}
}
