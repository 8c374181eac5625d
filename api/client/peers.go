package client

import (
	"context"
	"net/http"
	"net/url"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const peersPath = "/api/v1/peers"

// Peers lists the comparisons between devices.
func (c *Client) Peers(ctx context.Context) ([]v1.Peers, error) {
	list, err := get[v1.PeersList](ctx, c, peersPath, nil)
	return list.Comparisons, err
}

// SetPeers creates or replaces a comparison.
func (c *Client) SetPeers(ctx context.Context, name string, comparison v1.PeerComparison) error {
	return c.put(ctx, peersPath+"/"+url.PathEscape(name), comparison)
}

// DeletePeers deletes a comparison and closes its alerts.
func (c *Client) DeletePeers(ctx context.Context, name string) error {
	return c.act(ctx, http.MethodDelete, peersPath+"/"+url.PathEscape(name))
}

// PeerBand returns the last 72 steps of a device among its peers.
func (c *Client) PeerBand(ctx context.Context, name, device, sensor string) (v1.PeerBand, error) {
	return get[v1.PeerBand](ctx, c, peersPath+"/"+url.PathEscape(name)+"/devices/"+url.PathEscape(device), url.Values{"sensor": {sensor}})
}

// SetMinChange sets the smallest change of a sensor that may raise an anomaly; 0 removes it.
func (c *Client) SetMinChange(ctx context.Context, sensor string, change float64) error {
	return c.put(ctx, "/api/v1/anomalies/min-changes/"+url.PathEscape(sensor), v1.MinChange{Change: change})
}
