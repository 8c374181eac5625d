package v1

const (
	// RegistrationsMax is how many devices one request registers.
	RegistrationsMax = 500
)

// Registration is a credential for a device: exactly one of certificate, fingerprint, request, token, password, password hash, public key and pre-shared key.
type Registration struct {
	Device      string `json:"device_id" example:"pump-7"`
	Certificate string `json:"certificate,omitempty" doc:"X.509 client certificate for mTLS, in PEM, from any issuer"`
	Fingerprint string `json:"fingerprint,omitempty" doc:"SHA-256 of the DER certificate as 64 hexadecimal digits; certificateId in AWS"`
	Request     string `json:"certificate_request,omitempty" doc:"certificate signing request in PEM; the cluster issues the certificate"`
	Token       bool   `json:"token,omitempty" doc:"generate a token for use as the MQTT password"`
	Password    string `json:"password,omitempty" doc:"MQTT password; tokens are cheaper to verify"`
	PublicKey   string `json:"public_key,omitempty" doc:"ES256 or RS256 public key in PEM; the device signs a JWT with its private key and sends it as the password"`
	SharedKey   string `json:"psk,omitempty" doc:"pre-shared key for CoAP over DTLS: 16 to 64 bytes in hexadecimal"`
	Expires     *Time  `json:"expires,omitempty" doc:"time at which the credential expires"`
	Note        string `json:"note,omitempty" doc:"at most 256 bytes"`

	PasswordHash string `json:"password_hash,omitempty" doc:"hash of the MQTT password from another broker: $6$ or $7$ of Mosquitto, or bcrypt; replaces an earlier one"`
}

// Registered answers a Registration.
type Registered struct {
	Device     string `json:"device_id"`
	Credential string `json:"credential,omitempty" doc:"credential name"`
	Token      string `json:"token,omitempty" doc:"shown only once"`
	Issued     string `json:"certificate,omitempty" doc:"PEM certificate, if one was issued"`
	Error      string `json:"error,omitempty" doc:"reason the credential was not registered"`
	// Invalid says that the same would be refused again.
	Invalid bool `json:"invalid,omitempty" doc:"the request is invalid, so retrying will not help"`
}

// Credential is one as it is shown.
type Credential struct {
	Name    string `json:"credential" doc:"credential name; for a certificate, its fingerprint"`
	Method  string `json:"method" enum:"certificate,token,password,public-key,psk,password-hash"`
	Revoked bool   `json:"revoked,omitempty"`
	Learned bool   `json:"learned,omitempty" doc:"registered automatically on first use, in learn mode"`
	Added   Time   `json:"added"`
	Expires *Time  `json:"expires,omitempty"`
	Note    string `json:"note,omitempty"`
}

// DeviceCredentials are those of a device.
type DeviceCredentials struct {
	Device      string       `json:"device_id"`
	State       string       `json:"state" enum:"enabled,disabled,deleted"`
	Credentials []Credential `json:"credentials" nullable:"false"`
}

// CredentialList answers GET /api/v1/credentials.
type CredentialList struct {
	Devices []DeviceCredentials `json:"devices" nullable:"false"`
	Next    string              `json:"next,omitempty" doc:"cursor for the next page; absent on the last page"`
}

type (
	// RegisterRequest is the body of POST /api/v1/credentials.
	RegisterRequest struct {
		Devices []Registration `json:"devices" minItems:"1" maxItems:"500"`
	}
	// RegisterAnswer says what became of each, in the same order.
	RegisterAnswer struct {
		Devices []Registered `json:"devices" nullable:"false"`
	}
)
