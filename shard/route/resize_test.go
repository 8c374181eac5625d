package route

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/store"
)

func TestNodeThatStartsGivesNoAnswerOfAnEarlierShard(t *testing.T) {
	for _, c := range []struct{ joins, resized, answers bool }{
		{},
		{joins: true, answers: true},
		{joins: true, resized: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := New("n0.00000001", leaderless{}, unasked{}, directory{})
			r.Joining()
			if c.joins {
				time.AfterFunc(leaderWait/2, func() { r.Joined(c.resized) })
			}
			got, err := look(t.Context(), &r.fence, func() (bool, error) { return true, nil })
			if got != c.answers || errors.Is(err, store.ErrUnavailable) == c.answers {
				t.Errorf("%+v: %v, %v", c, got, err)
			}
		})
	}
}
