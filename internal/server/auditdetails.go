package server

import (
	"encoding/base64"
	"fmt"
	"maps"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/telemetry"
)

// auditDetails returns the fields of a request body that the audit log records: never the whole body, and no secret.
// It returns nil for a type without such fields.
func auditDetails(body any) map[string]string {
	switch r := body.(type) {
	case *v1.TokenRequest:
		d := map[string]string{"name": r.Name, "role": string(r.Role), "expires": r.Expires}
		if r.Scope != nil {
			d["allow"] = strings.Trim(fmt.Sprint(r.Scope.Allow), "[]")
			d["groups"] = strings.Join(r.Scope.Groups, ",")
			d["manage"] = strings.Join(r.Scope.Manage, ",")
			d["consumers"] = strings.Join(r.Scope.Consumers, ",")
		}
		if r.AWS {
			d["aws"] = "true"
		}
		return d
	case *v1.PruneSessions:
		return map[string]string{"prefix": r.Prefix, "contains": r.Contains, "offline_for": r.OfflineFor, "confirm": strconv.FormatBool(r.Confirm)}
	case *v1.PublishRequest:
		return publishDetails(r)
	case *v1.SecurityRequest:
		return map[string]string{"anonymous": string(r.Anonymous)}
	case *v1.ReplicasRequest:
		out := map[string]string{"replicas": strconv.Itoa(r.Replicas)}
		if r.Force {
			out["force"] = "true"
		}
		return out
	case *v1.InitRequest:
		return map[string]string{"shards": fmt.Sprint(r.Shards), "replicas": strconv.Itoa(r.Replicas), "nodes": joined(r.Nodes)}
	case *v1.ConnectorConfig:
		return connectorDetails(r)
	case *v1.MigrationRequest:
		return map[string]string{"confirm": strconv.FormatBool(r.Confirm)} // the URL has a password
	case *v1.ModelTargets:
		return modelTargetDetails(r)
	case *v1.LogChange:
		return map[string]string{"level": r.Level, "for": r.For, "nodes": joined(r.Nodes)}
	case *v1.LoginsRequest:
		return map[string]string{"mode": r.Mode, "force": strconv.FormatBool(r.Force)}
	case *v1.AuthorityRequest:
		whose := map[bool]string{true: "made", false: "given"}
		return map[string]string{"nodes": whose[r.Nodes == nil], "devices": whose[r.Devices == nil]}
	case *v1.ReplacementRequest:
		out := map[string]string{"step": r.Step}
		if r.Step == "begin" {
			maps.Copy(out, auditDetails(&r.AuthorityRequest))
		}
		return out
	case *v1.InvitationRequest:
		return map[string]string{"node": string(r.Node), "expires": r.Expires}
	case *v1.ClaimRequest:
		return map[string]string{"name": r.Name, "template": r.Template, "expires": r.Expires, "devices": strconv.FormatUint(r.Devices, 10), "again": strconv.FormatBool(r.Again)}
	case *v1.RegisterRequest:
		devices := make([]string, len(r.Devices))
		for i := range r.Devices {
			devices[i] = r.Devices[i].Device
		}
		return map[string]string{"devices": strings.Join(devices, " ")}
	case *v1.DeviceAuthorityRequest:
		return map[string]string{"name": r.Name, "device": r.Device, "template": r.Template}
	case *v1.DashboardRequest:
		return map[string]string{"panels": strconv.Itoa(len(r.Panels))}
	case *v1.AuditLimits:
		return map[string]string{"mib": strconv.FormatInt(r.MiB, 10), "age": r.Age}
	case *v1.FirmwareKey:
		out := map[string]string{"name": r.Name}
		if key, err := firmware.ParsePublicKey([]byte(r.PEM)); err == nil { // and no private one, sent by mistake
			out["public_key"] = base64.StdEncoding.EncodeToString(key)
		}
		return out
	case *v1.MembersRequest:
		return map[string]string{"count": strconv.Itoa(len(r.Devices)), "devices": strings.Join(r.Devices, " ")}
	case *v1.StateRequest:
		return map[string]string{"state": r.State, "reason": r.Reason}
	case *v1.StatesRequest:
		out := auditDetails(&v1.MembersRequest{Devices: r.Devices})
		out["state"], out["reason"] = r.State, r.Reason
		return out
	case *v1.RuleDefinition:
		return ruleDetails(r)
	case *v1.ResizeRequest:
		return map[string]string{"shards": strconv.Itoa(r.Shards)}
	case *RolloutRequest:
		return map[string]string{"id": r.ID, "firmware": r.Model + "/" + r.Version, "stages": strings.Join(r.Stages, ","), "targets": fmt.Sprintf("%.200s", r.Targets.String())}
	case *v1.LeaveRequest:
		return map[string]string{"nodes": joined(r.Nodes)}
	}
	return siteDetails(body)
}

func joined(nodes []telemetry.NodeID) string {
	out := make([]string, len(nodes))
	for i, n := range nodes {
		out[i] = string(n)
	}
	return strings.Join(out, " ")
}
