package v1

// Limits of a page; those of readings hold for devices and anomalies too.
const (
	ReadingsLimitDefault = 1000
	ReadingsLimitMax     = 100_000 // ~8 MB of JSON
	// QuarantineLimitMax is lower because an entry carries a whole payload: up to
	// 256 MB at the default size limit.
	QuarantineLimitMax = 1000
)
