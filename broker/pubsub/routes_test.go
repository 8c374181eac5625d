package pubsub

import (
	"fmt"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestSubscriptionsStayRoutedDuringAFullCopy(t *testing.T) {
	var filters []change
	for i := range 3 * newsBytesMax / 32 {
		filters = append(filters, change{fmt.Sprintf("filter/%08d", i), 1})
	}
	filters = append(filters, change{"kept", 1}, change{"$share/g/jobs", 1})
	b, r := newBoard(time.Now, func(string) bool { return true }), newRoutes("self")
	pullPage := func() bool {
		complete, _, err := r.decodeNews(b.newsFor(&pull{known: r.marks()}), time.Now().Add(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		return complete
	}
	previous := append([]change{{"removed", 1}, {"$share/g/removed", 1}}, filters...)
	r.apply("n", b.open("n", 1, previous), true, previous)
	b.open("n", 2, filters)
	pages := 0
	for complete := false; !complete; pages++ {
		complete = pullPage()
		if !r.heard("kept") || !r.heard("jobs") {
			t.Fatalf("a subscription is not routed after page %d", pages)
		}
	}
	if pages != 3 || r.heard("removed") || r.index.Len() != len(filters) {
		t.Errorf("got %d filters in %d pages, want %d in 3", r.index.Len(), pages, len(filters))
	}
	if r.drop("n"); r.index.Len() != 0 {
		t.Errorf("%d filters remain of a dropped source", r.index.Len())
	}
}

// decodeNews applies the answer to a direct pull.
func (r *routes) decodeNews(body []byte, until time.Time) (complete bool, seen []telemetry.ShardID, err error) {
	n, err := decodeNews(body)
	if err != nil {
		return false, nil, err
	}
	return r.applyNews(&n, until, false), n.seen, nil
}
