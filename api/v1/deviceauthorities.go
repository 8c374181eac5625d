package v1

// DeviceAuthority is one as it is shown.
type DeviceAuthority struct {
	Name     string `json:"name"`
	Subject  string `json:"subject" example:"CN=Lamp factory"`
	Device   string `json:"device,omitempty" doc:"rule that derives the device id" example:"lamp-{serialNumber}"`
	Template string `json:"template,omitempty" doc:"provisioning template used instead of a rule"`
	Expires  Time   `json:"expires"`
	Revoked  int    `json:"revoked" doc:"number of certificates in the CA's revocation list"`
	ListDue  *Time  `json:"list_due,omitempty" doc:"time at which the next revocation list is due"`
}

// DeviceAuthorityList answers GET /api/v1/device-authorities.
type DeviceAuthorityList struct {
	Authorities []DeviceAuthority `json:"authorities" nullable:"false"`
}

// DeviceAuthorityRequest is the body of POST /api/v1/device-authorities.
type DeviceAuthorityRequest struct {
	Name        string `json:"name"`
	Certificate string `json:"certificate" doc:"X.509 in PEM"`
	Device      string `json:"device,omitempty" doc:"rule that derives the device id: literal text and certificate fields in braces" example:"lamp-{serialNumber}"`
	Template    string `json:"template,omitempty" doc:"provisioning template used instead of a rule"`
}

type (
	// CertificateRequest is the body of POST /api/v1/device-authorities/identify.
	CertificateRequest struct {
		Certificate string `json:"certificate" doc:"X.509 certificate in PEM, with the intermediate certificates that the device presents"`
	}
	// CertificateOwner is its answer.
	CertificateOwner struct {
		Device    string `json:"device_id,omitempty"`
		Authority string `json:"authority,omitempty"`
		Template  string `json:"template,omitempty" doc:"template that provisions the device"`
		Cause     string `json:"cause,omitempty" doc:"reason the certificate is not trusted"`
	}
	// Revocations answers PUT /api/v1/device-authorities/{name}/revocations.
	Revocations struct {
		Revoked int `json:"revoked"`
	}
)
