package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Groups lists the groups, and counts devices by their states.
func (c *Client) Groups(ctx context.Context) (v1.GroupList, error) {
	return get[v1.GroupList](ctx, c, "/api/v1/groups", nil)
}

// AddToGroup puts any number of devices into a group, and makes those that are not known. With an error it tells what is done for
// certain; a repeat is harmless.
func (c *Client) AddToGroup(ctx context.Context, group string, devices ...string) (v1.FleetChange, error) {
	return c.changeFleet(ctx, "/api/v1/groups/"+url.PathEscape(group)+"/add", devices, func(ids []string) any { return v1.MembersRequest{Devices: ids} })
}

// GrantHistory lets the tokens of a group read the data that some members had before they joined it.
func (c *Client) GrantHistory(ctx context.Context, group string, devices ...string) (v1.FleetChange, error) {
	return c.changeFleet(ctx, "/api/v1/groups/"+url.PathEscape(group)+"/grant-history", devices, func(ids []string) any { return v1.MembersRequest{Devices: ids} })
}

// RevokeHistory ends the access of the tokens of a group to the periods of some devices that have left it.
func (c *Client) RevokeHistory(ctx context.Context, group string, devices ...string) (v1.FleetChange, error) {
	return c.changeFleet(ctx, "/api/v1/groups/"+url.PathEscape(group)+"/revoke-history", devices, func(ids []string) any { return v1.MembersRequest{Devices: ids} })
}

// RemoveFromGroup takes them out.
func (c *Client) RemoveFromGroup(ctx context.Context, group string, devices ...string) (v1.FleetChange, error) {
	return c.changeFleet(ctx, "/api/v1/groups/"+url.PathEscape(group)+"/remove", devices, func(ids []string) any { return v1.MembersRequest{Devices: ids} })
}

// SetState suspends or retires any number of devices, or puts them back into service. It ends as AddToGroup does.
func (c *Client) SetState(ctx context.Context, state v1.StateRequest, devices ...string) (v1.FleetChange, error) {
	return c.changeFleet(ctx, "/api/v1/device-states", devices, func(ids []string) any { return v1.StatesRequest{StateRequest: state, Devices: ids} })
}

func (c *Client) changeFleet(ctx context.Context, path string, devices []string, body func([]string) any) (sum v1.FleetChange, err error) {
	for ids := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(devices))), v1.DevicesMax) {
		done, err := sendRepeatable[v1.FleetChange](ctx, c, http.MethodPost, path, body(ids))
		if err != nil {
			return sum, err
		}
		sum.Changed, sum.Unchanged = sum.Changed+done.Changed, sum.Unchanged+done.Unchanged
		sum.Made, sum.Unknown = append(sum.Made, done.Made...), append(sum.Unknown, done.Unknown...)
	}
	return sum, nil
}

// sendRepeatable sends JSON that is harmless to send again.
func sendRepeatable[T any](ctx context.Context, c *Client, method, path string, body any) (out T, err error) {
	text, err := json.Marshal(body)
	if err != nil {
		return out, fmt.Errorf("encode request to %s: %w", path, err)
	}
	return ask[T](ctx, c, &call{method: method, path: path, body: text, header: http.Header{"Content-Type": {"application/json"}}})
}

// DeviceHealth tells the state, the groups and the health of a device; v1.ErrNotFound when it is not known.
func (c *Client) DeviceHealth(ctx context.Context, device string) (v1.DeviceHealth, error) {
	return get[v1.DeviceHealth](ctx, c, devicePath(device)+"/health", nil)
}

// FleetHealth walks those of the devices that an expression selects ("" is all), in the order of their ids.
func (c *Client) FleetHealth(ctx context.Context, where string) iter.Seq2[v1.DeviceHealth, error] {
	const page = 10_000 // each one has every shard sort its devices
	return walk(func(cursor string) ([]v1.DeviceHealth, string, error) {
		l, err := get[v1.HealthList](ctx, c, "/api/v1/health", selected(listValues(page, cursor, time.Time{}, time.Time{}), "", where))
		return l.Devices, l.Next, err
	})
}
