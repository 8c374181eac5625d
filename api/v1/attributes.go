package v1

// DeviceAttributes are a device's attributes; the revision changes with each
// change of them and never comes back.
type DeviceAttributes struct {
	Revision   uint64
	Attributes map[string]string
}
