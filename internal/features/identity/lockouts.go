package identity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/features/identity/access"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
)

var anonymousCallers = noderpc.Method[struct{}, []access.Caller]{Name: "anonymous-callers"}

// lockoutPage devices are compared with their credentials at a time.
const lockoutPage = 5000

func (b *Service) serveLockouts() {
	anonymousCallers.Handle(b.Nodes, func(context.Context, struct{}) ([]access.Caller, error) {
		if r := b.Report(); b.Callers == nil || accessOf(&r).Granted() == rbac.None {
			return nil, nil
		}
		return b.Callers.List(), nil
	})
}

// Lockouts describes the clients that CloseCluster may lock out. It reads all devices.
func (b *Service) Lockouts(ctx context.Context, req v1.CloseRequest) (list []string, _ error) {
	if _, err := b.ShardCount(); err != nil {
		return nil, err
	}
	answers := coordinator.AskNodes(ctx, b.Coordinator, anonymousCallers, coordinator.ConnectionsTimeout)
	for id := range b.Meta.State().Nodes {
		callers, answered := answers[id]
		if !answered {
			list = append(list, fmt.Sprintf("node %s is unreachable: its clients are unknown, and it stays open until it reconnects", id))
		}
		for _, c := range callers {
			list = append(list, fmt.Sprintf("HTTP client %s: %d requests to %s without sufficient credentials, most recently %s at %s",
				c.Address, c.Count, id, c.Request, c.Last.UTC().Format(time.RFC3339)))
		}
	}
	slices.Sort(list)
	ofDevices, err := b.deviceLockouts(ctx)
	if err != nil {
		return nil, err
	}
	revoked, err := b.anonymousCredentials(ctx, req, b.grantsAdmin(ctx))
	return slices.Concat(list, ofDevices, anonymousLockouts(revoked)), err
}

func (b *Service) deviceLockouts(ctx context.Context) (list []string, _ error) {
	logins, err := b.DeviceLogins(ctx)
	if err != nil || logins.Mode == string(devices.Required) {
		return nil, err
	}
	if logins.Unproven > 0 {
		list = append(list, fmt.Sprintf("%d connected MQTT clients have not logged in, such as %s", logins.Unproven, strings.Join(logins.Some, ", ")))
	}
	if err := b.missRights(ctx); errors.Is(err, v1.ErrConflict) {
		list = append(list, "some clients may use topics that no enforced policy allows: see sluice policy list and sluice policy refusals")
	} else if err != nil {
		return nil, err
	}
	count, some, err := b.withoutCredentials(ctx)
	if count > 0 {
		list = append(list, fmt.Sprintf("%d devices have no registered credential, such as %s; they need one unless a gateway, an API token or a trusted issuer covers them",
			count, strings.Join(some, ", ")))
	}
	return list, err
}

// withoutCredentials finds the devices that connections do not reveal, because they sleep or use CoAP.
func (b *Service) withoutCredentials(ctx context.Context) (count int, some []string, _ error) {
	for after := ""; ; {
		page, err := b.Fleet.Devices(ctx, fleet.DeviceQuery{After: after, Limit: lockoutPage})
		if err != nil || len(page) == 0 {
			return count, some, err
		}
		accounts, err := b.AllCredentials(ctx, after, lockoutPage, time.Time{})
		if err != nil {
			return 0, nil, err
		}
		after = page[len(page)-1].ID
		if len(accounts) == lockoutPage {
			after = min(after, accounts[len(accounts)-1].Device)
		}
		registered := map[string]bool{}
		for _, account := range accounts {
			registered[account.Device] = len(account.Credentials) > 0
		}
		for i := 0; i < len(page) && page[i].ID <= after; i++ {
			if registered[page[i].ID] {
				continue
			}
			count++
			if len(some) < unprovenShown {
				some = append(some, page[i].ID)
			}
		}
	}
}
