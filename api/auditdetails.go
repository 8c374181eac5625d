package api

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// What the audit log shows of the bodies: never a whole one, and no secret.

func (r *TokenRequest) details() map[string]string {
	d := map[string]string{"name": r.Name, "role": string(r.Role), "expires": r.Expires}
	if r.AWS {
		d["aws"] = "true"
	}
	return d
}

func (r *ReplicasRequest) details() map[string]string {
	out := map[string]string{"replicas": strconv.Itoa(r.Replicas)}
	if r.Force {
		out["force"] = "true"
	}
	return out
}

func (r *InitRequest) details() map[string]string {
	return map[string]string{"shards": fmt.Sprint(r.Shards), "replicas": strconv.Itoa(r.Replicas), "nodes": joined(r.Nodes)}
}

func (r *LogChange) details() map[string]string {
	return map[string]string{"level": r.Level, "for": r.For, "nodes": joined(r.Nodes)}
}

func (r *LoginsRequest) details() map[string]string {
	return map[string]string{"mode": r.Mode, "force": strconv.FormatBool(r.Force)}
}

func (r *AuthorityRequest) details() map[string]string {
	whose := map[bool]string{true: "made", false: "given"}
	return map[string]string{"nodes": whose[r.Nodes == nil], "devices": whose[r.Devices == nil]}
}

func (r *ReplacementRequest) details() map[string]string {
	out := map[string]string{"step": r.Step}
	if r.Step == "begin" {
		maps.Copy(out, r.AuthorityRequest.details())
	}
	return out
}

func (r *InvitationRequest) details() map[string]string {
	return map[string]string{"node": string(r.Node), "expires": r.Expires}
}

func (r *ClaimRequest) details() map[string]string {
	return map[string]string{"name": r.Name, "template": r.Template, "expires": r.Expires, "devices": strconv.FormatUint(r.Devices, 10), "again": strconv.FormatBool(r.Again)}
}

func (r *RegisterRequest) details() map[string]string {
	devices := make([]string, len(r.Devices))
	for i := range r.Devices {
		devices[i] = r.Devices[i].Device
	}
	return map[string]string{"devices": strings.Join(devices, " ")}
}

func joined(nodes []telemetry.NodeID) string {
	out := make([]string, len(nodes))
	for i, n := range nodes {
		out[i] = string(n)
	}
	return strings.Join(out, " ")
}

func (r *DeviceAuthorityRequest) details() map[string]string {
	return map[string]string{"name": r.Name, "device": r.Device, "template": r.Template}
}
