package operations

import (
	"fmt"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry"
)

func auditFields(server *httpapi.Server) {
	httpapi.AuditFields(server, func(r *v1.ReplicasRequest) map[string]string {
		details := map[string]string{"replicas": strconv.Itoa(r.Replicas)}
		if r.Force {
			details["force"] = "true"
		}
		return details
	})
	httpapi.AuditFields(server, func(r *v1.InitRequest) map[string]string {
		return map[string]string{"shards": fmt.Sprint(r.Shards), "replicas": strconv.Itoa(r.Replicas), "nodes": joinNodes(r.Nodes)}
	})
	httpapi.AuditFields(server, func(r *v1.LogChange) map[string]string {
		return map[string]string{"level": r.Level, "for": r.For, "nodes": joinNodes(r.Nodes)}
	})
	httpapi.AuditFields(server, func(r *v1.ResizeRequest) map[string]string {
		return map[string]string{"shards": strconv.Itoa(r.Shards)}
	})
	httpapi.AuditFields(server, func(r *v1.LeaveRequest) map[string]string {
		return map[string]string{"nodes": joinNodes(r.Nodes)}
	})
}

func joinNodes(nodes []telemetry.NodeID) string {
	names := make([]string, len(nodes))
	for i, node := range nodes {
		names[i] = string(node)
	}
	return strings.Join(names, " ")
}
