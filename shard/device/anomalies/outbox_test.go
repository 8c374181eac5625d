package anomalies

import (
	"fmt"
	"testing"
)

func TestOutboxIsBounded(t *testing.T) {
	var o outbox
	for i := range uint64(2 * outboxMax) {
		o.add(Event{Index: i, ID: fmt.Sprint(i)}, outboxMax)
	}
	if n := len(o); n != outboxMax || o[n-1].ID != fmt.Sprint(2*outboxMax-1) {
		t.Errorf("%d events are kept, the last is %s", n, o[n-1].ID)
	}
}
