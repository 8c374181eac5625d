package operations

import (
	"context"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/features/retention"
)

// storage describes the stored data. It needs no quorum, and examines neither devices nor files.
func (b *Service) storage(ctx context.Context, st *meta.State, nodes []v1.Node) *v1.Storage {
	rules, _ := retention.Parse(st.Settings[retention.Kind].Texts[retention.Kind]) // validated before they were stored
	out := &v1.Storage{Retention: retention.FormatKeep(b.RetentionService.RetentionLimit()), RetentionRules: len(rules)}
	if b.Database != nil {
		if size, known := b.Database.Size(ctx); known {
			out.Bytes = &size
		}
		return out
	}
	var sum int64
	for i := range nodes {
		if r := nodes[i].Resources; r != nil {
			sum += r.StoredBytes
			out.Bytes = &sum
		}
	}
	return out
}
