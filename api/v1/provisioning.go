package v1

// Template says what becomes of a device that comes in.
type Template struct {
	Name     string   `json:"name"`
	Needed   []string `json:"parameters" nullable:"false" doc:"parameters that a device must provide"`
	Optional []string `json:"optional_parameters" nullable:"false"`
	Text     string   `json:"-"`
}

// TemplateList answers GET /api/v1/provisioning-templates.
type TemplateList struct {
	Templates []Template `json:"templates" nullable:"false"`
}

// ClaimRequest is the body of POST /api/v1/claims. Without certificate, fingerprint and issue, the claim is a code.
type ClaimRequest struct {
	Template string `json:"template" doc:"provisioning template to use"`
	Name     string `json:"name,omitempty" doc:"claim name; generated if omitted"`
	Expires  string `json:"expires,omitempty" example:"5m" doc:"validity period, 1m to 3660d; default: 1h for a code, 365d for a certificate"`
	Devices  uint64 `json:"devices,omitempty" doc:"maximum number of devices to provision; 0 is unlimited"`
	Rate     int64  `json:"rate,omitempty" doc:"maximum devices per second; default: 100"`
	Again    bool   `json:"again,omitempty" doc:"allow reprovisioning devices that have logged in before; anyone with the claim can then take them over"`
	Note     string `json:"note,omitempty" doc:"at most 256 bytes"`

	Certificate string `json:"certificate,omitempty" doc:"X.509 certificate shared by the devices, in PEM, from any issuer"`
	Fingerprint string `json:"fingerprint,omitempty" doc:"SHA-256 of the certificate as 64 hexadecimal digits; certificateId in AWS"`
	Issue       bool   `json:"issue,omitempty" doc:"generate a claim certificate and private key"`
}

// Claim lets devices in that have no credential of their own yet.
type Claim struct {
	Name     string `json:"name"`
	Template string `json:"template"`
	Method   string `json:"method" enum:"code,certificate"`
	Created  Time   `json:"created"`
	Expires  Time   `json:"expires"`
	Brought  uint64 `json:"devices" doc:"number of devices provisioned"`
	Devices  uint64 `json:"devices_max,omitempty" doc:"device limit; absent if unlimited"`
	Rate     int64  `json:"rate" doc:"devices per second"`
	Again    bool   `json:"again,omitempty" doc:"allows reprovisioning devices that have logged in before"`
	Note     string `json:"note,omitempty"`
}

// NewClaim is a claim when it is made, and never again.
type NewClaim struct {
	Claim
	Code        string `json:"code,omitempty" doc:"claim code that devices present; shown only once"`
	Certificate string `json:"certificate,omitempty" doc:"PEM certificate, if generated"`
	Key         string `json:"private_key,omitempty" doc:"PEM private key, if generated; shown only once"`
}

// ClaimList answers GET /api/v1/claims.
type ClaimList struct {
	Claims []Claim `json:"claims" nullable:"false"`
}
