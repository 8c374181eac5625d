package query

import (
	"encoding/json"
	"fmt"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
)

// The Go client and sluice query read a bucket with Figure.
func TestClientsReadEveryAggregate(t *testing.T) {
	for _, name := range aggregate.Names() {
		var b v1.Bucket
		if err := json.Unmarshal(fmt.Appendf(nil, `{%q:7}`, name), &b); err != nil {
			t.Fatal(err)
		}
		if value, ok := b.Figure(name); !ok || value != 7 {
			t.Errorf("add %s to v1.Bucket and its method Figure", name)
		}
	}
}
