package v1

// ShadowList answers GET /api/v1/devices/{id}/shadows.
type ShadowList struct {
	Shadows []string `json:"shadows" nullable:"false" doc:"sorted shadow names"`
}
