package identity

import (
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service *Service
	entry   Entry
}

// AddRoutes adds the routes of tokens, credentials, logins, provisioning and certificate authorities to a server.
func AddRoutes(server *httpapi.Server, service *Service, entry Entry) {
	s := &routes{Server: server, service: service, entry: entry}
	s.tokenRoutes()
	s.securityRoutes()
	s.authorityRoutes()
	s.credentialRoutes()
	s.loginRoutes()
	s.provisioningRoutes()
	s.provisionRoutes()
	s.deviceAuthorityRoutes()

	s.Admit(httpapi.Managing(httpapi.ByHandler), "POST", "/api/v1/credentials")
	s.Admit(httpapi.Managing(httpapi.ByPath), "GET", httpapi.DevicePath+"/credentials")
	s.Admit(httpapi.Managing(httpapi.ByPath), "DELETE", httpapi.DevicePath+"/credentials/{credential}")
	s.Redact(httpapi.Redaction{Role: rbac.Admin, Known: provision.DeclaredSecrets}, "/api/v1/provisioning-templates/{name}")
	auditFields(server)
}
