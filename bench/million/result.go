package million

import "github.com/sluice-iot/sluice/bench/report"

// Result of a run. Parts that it did not reach are nil.
type Result struct {
	Config     Config        `json:"config"`
	Rate       float64       `json:"offered_per_second"`
	Gateways   int           `json:"gateways"`
	Steady     *Steady       `json:"steady"`
	Reference  *Steady       `json:"reference"`
	CostRatio  float64       `json:"cpu_over_reference,omitempty"`
	BareCopy   *BareCopy     `json:"bare_copy,omitempty"`
	Jobs       *Jobs         `json:"database_jobs,omitempty"`
	Recoveries []Recovery    `json:"recoveries"`
	MemoryPeak int64         `json:"resident_bytes_peak"` // of all nodes together, in any phase
	Audit      *Audit        `json:"audit"`
	Checks     report.Checks `json:"-"`
	Series     []Second      `json:"series"`
}

// Steady is what was measured without faults, after every device was known.
type Steady struct {
	Devices      int     `json:"devices"`
	From         float64 `json:"from_s"`
	Seconds      float64 `json:"seconds"`
	Offered      float64 `json:"offered_per_second"`
	Acknowledged float64 `json:"acknowledged_per_second"`
	Latency
	CPU           float64 `json:"cpu_us_per_message"` // of all nodes, flushes and compaction included
	Stages        []Stage `json:"stages"`
	Cores         float64 `json:"cores"` // that the nodes kept busy
	GeneratorCPU  float64 `json:"generator_cpu_us_per_message"`
	BlockMessages float64 `json:"messages_per_block"`
	LogBytes      float64 `json:"log_bytes_per_message"` // on one replica
	Memory        int64   `json:"resident_bytes"`        // of all nodes, at the end

	Syncs          float64  `json:"log_syncs_per_second"` // of one node
	CrossZoneBytes float64  `json:"bytes_between_zones_per_message"`
	CPUHeadroom    *float64 `json:"cpu_headroom_ratio,omitempty"` // the lowest estimate of the nodes, at the end

	DatabaseRows float64 `json:"database_rows_per_second,omitempty"` // of the telemetry table
	DatabaseCPU  float64 `json:"database_cpu_us_per_row,omitempty"`  // includes the other tables; absent for a remote server
}

// Stage is a part of the CPU time of a message, by the nodes' profiles.
type Stage struct {
	Name string  `json:"name"`
	CPU  float64 `json:"cpu_us_per_message"`
}
