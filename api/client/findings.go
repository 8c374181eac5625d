package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// PostFindings reports up to v1.FindingsMax anomalies that the caller has found, and returns what became of each.
// Repeating it is harmless. v1.ErrInvalid when one is malformed, or all are refused.
func (c *Client) PostFindings(ctx context.Context, findings ...v1.Finding) ([]v1.FindingResult, error) {
	if len(findings) == 0 {
		return nil, nil
	}
	body, err := json.Marshal(findings)
	if err != nil {
		return nil, fmt.Errorf("encode findings: %w", err)
	}
	results, err := ask[v1.FindingResults](ctx, c, &call{method: http.MethodPost, path: "/api/v1/anomalies", body: body, header: http.Header{"Content-Type": {"application/json"}}})
	return results.Findings, err
}
