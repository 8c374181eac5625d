package v1

import "github.com/sluice-iot/sluice/telemetry"

// Headroom is the estimated share of the capacity that is free.
type Headroom struct {
	HeadroomLimit
	AfterZoneLoss HeadroomLimit `json:"after_zone_loss" doc:"the estimate with the clients and leaders of a lost zone; unchanged with fewer than three zones; applies only while the tolerance of the status is zone"`
}

// HeadroomLimit is the scarcest resource.
type HeadroomLimit struct {
	Ratio    float64          `json:"ratio" example:"0.6" doc:"free share of the capacity over the last two minutes, from 0 to 1"`
	Resource string           `json:"resource" example:"cpu" doc:"limiting resource: cpu, memory, connections or database"`
	Node     telemetry.NodeID `json:"node" example:"n0"`
}
