package identity

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func auditFields(server *httpapi.Server) {
	httpapi.AuditFields(server, tokenDetails)
	httpapi.AuditFields(server, authorityDetails)
	httpapi.AuditFields(server, func(r *v1.SecurityRequest) map[string]string {
		return map[string]string{"anonymous": string(r.Anonymous)}
	})
	httpapi.AuditFields(server, func(r *v1.LoginsRequest) map[string]string {
		return map[string]string{"mode": r.Mode, "force": strconv.FormatBool(r.Force)}
	})
	httpapi.AuditFields(server, func(r *v1.ReplacementRequest) map[string]string {
		details := map[string]string{"step": r.Step}
		if r.Step == "begin" {
			maps.Copy(details, authorityDetails(&r.AuthorityRequest))
		}
		return details
	})
	httpapi.AuditFields(server, func(r *v1.InvitationRequest) map[string]string {
		return map[string]string{"node": string(r.Node), "expires": r.Expires}
	})
	httpapi.AuditFields(server, func(r *v1.ClaimRequest) map[string]string {
		return map[string]string{
			"name": r.Name, "template": r.Template, "expires": r.Expires,
			"devices": strconv.FormatUint(r.Devices, 10), "again": strconv.FormatBool(r.Again),
		}
	})
	httpapi.AuditFields(server, func(r *v1.RegisterRequest) map[string]string {
		devices := make([]string, len(r.Devices))
		for i := range r.Devices {
			devices[i] = r.Devices[i].Device
		}
		return map[string]string{"devices": strings.Join(devices, " ")}
	})
	httpapi.AuditFields(server, func(r *v1.DeviceAuthorityRequest) map[string]string {
		return map[string]string{"name": r.Name, "device": r.Device, "template": r.Template}
	})
}

func tokenDetails(r *v1.TokenRequest) map[string]string {
	details := map[string]string{"name": r.Name, "role": string(r.Role), "expires": r.Expires}
	if r.Scope != nil {
		details["allow"] = strings.Trim(fmt.Sprint(r.Scope.Allow), "[]")
		details["groups"] = strings.Join(r.Scope.Groups, ",")
		details["manage"] = strings.Join(r.Scope.Manage, ",")
		details["consumers"] = strings.Join(r.Scope.Consumers, ",")
	}
	if r.AWS {
		details["aws"] = "true"
	}
	return details
}

func authorityDetails(r *v1.AuthorityRequest) map[string]string {
	origin := map[bool]string{true: "made", false: "given"}
	return map[string]string{"nodes": origin[r.Nodes == nil], "devices": origin[r.Devices == nil]}
}
