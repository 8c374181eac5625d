package pushdown

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/store"
)

func TestSlowPageEndsEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		page, err := Read(t.Context(), &SampleRequest{Series: make([]Ref, 3*seriesAtOnce)}, func(q []store.Query) ([][]store.Point, error) {
			time.Sleep(pageTime)
			return make([][]store.Point, len(q)), nil
		})
		if err != nil || len(page) != seriesAtOnce {
			t.Errorf("got %d series, %v, want %d", len(page), err, seriesAtOnce)
		}
	})
}
