package v1

// DeviceTags is the body of /api/v1/device-tags.
type DeviceTags struct {
	Tags []string `json:"tags" nullable:"false" doc:"tags and labels that name the device, in order of preference, after the built-in ones that are not listed"`
}
