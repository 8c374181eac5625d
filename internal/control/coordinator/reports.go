package coordinator

import (
	"context"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/fill"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// ReportTimeout bounds the wait for what nodes say of themselves, which is best effort.
const ReportTimeout = time.Second

// Report is what a node says of itself when another one is asked about the cluster. A field that
// an older node does not send is zero, and must then mean nothing.
type Report struct {
	fill.State
	Damages  []v1.Damage          `json:"damages,omitempty"` // found since the process started
	Alarms   []string             `json:"alarms,omitempty"`  // see health.Alarms
	Open     []string             `json:"open,omitempty"`    // see health.Node
	Expiring credentials.Expiring `json:"expiring,omitzero"` // see health.Node
	Starting bool                 `json:"starting,omitempty"`
	PassesOn bool                 `json:"passes_on,omitempty"` // see health.Node
	Refused  uint64               `json:"refused,omitempty"`   // messages, since it started

	Store    string            `json:"store,omitempty"`    // that the configuration names, "" while that is not known
	Uses     string            `json:"uses,omitempty"`     // the one in use
	Settings map[string]string `json:"settings,omitempty"` // that all nodes should have
	InForce  map[string]uint64 `json:"in_force,omitempty"` // versions of the settings of the cluster, by kind

	FeatureLevel uint32 `json:"feature_level,omitempty"` // the highest that it understands

	Ready          bool     `json:"ready,omitempty"`           // it serves clients, and its replicas have applied their logs
	RetentionHolds []string `json:"retention_holds,omitempty"` // reasons why expired readings are kept

	AlarmDetails []alarm.Alarm `json:"alarm_details,omitempty"` // Alarms with their codes
	Dormant      []alarm.Alarm `json:"dormant,omitempty"`       // see health.Report
	Suspected    []alarm.Code  `json:"suspected,omitempty"`

	AnonymousLimit rbac.Role `json:"anonymous_limit,omitempty"` // see Access

	Headroom *v1.Headroom `json:"headroom,omitempty"`

	CertificateNames []string `json:"certificate_names,omitempty"` // see health.Node

	Resources *v1.NodeResources `json:"resources,omitempty"`
}

// ReportMethod asks a node for its Report.
var ReportMethod = noderpc.Method[struct{}, Report]{Name: "report"}

// Reports asks every node; one that does not answer in time is left out.
func (b *Coordinator) Reports(ctx context.Context) map[telemetry.NodeID]Report {
	return AskNodes(ctx, b, ReportMethod, ReportTimeout)
}

// AskNodes gives the answers that have come in time.
func AskNodes[A any](ctx context.Context, b *Coordinator, m noderpc.Method[struct{}, A], within time.Duration) map[telemetry.NodeID]A {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	out := map[telemetry.NodeID]A{}
	for _, r := range m.AskAll(ctx, b.Nodes, b.Reachable(), struct{}{}) {
		if id, _, err := cluster.SplitPeer(r.Peer); err == nil && r.Err == nil {
			out[id] = r.Value
		}
	}
	return out
}
