package v1

// DeviceCount answers GET /api/v1/device-count.
type DeviceCount struct {
	Devices int `json:"devices"`
}
