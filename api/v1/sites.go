package v1

// The states of a Site.
const (
	SiteNew     = "new" // its agent has never connected
	SiteOnline  = "online"
	SiteOffline = "offline"
	SiteUnknown = "unknown" // its shard is unavailable
)

// SiteSettings configure an edge site. In a request, omitted fields keep their value.
type SiteSettings struct {
	Devices             []string `json:"devices,omitempty" doc:"IDs of the devices that the site may speak for; * matches any text"`
	OfflineAfter        string   `json:"offline_after,omitempty" doc:"time without a connection before the outage alert opens; default 10m"`
	CertificateLifetime string   `json:"certificate_lifetime,omitempty" doc:"lifetime of new certificates; default 365d"`
}

// Site is an edge site with the latest report of its agent.
type Site struct {
	ID string `json:"id"`
	SiteSettings
	State         string     `json:"state" enum:"new,online,offline,unknown"`
	LastContact   Time       `json:"last_contact,omitempty"`
	Node          string     `json:"node,omitempty" doc:"node that the agent is connected to"`
	Address       string     `json:"address,omitempty" doc:"IP address of the latest connection"`
	Version       string     `json:"version,omitempty"`
	Platform      string     `json:"platform,omitempty"`
	Backlog       uint64     `json:"backlog" doc:"messages that waited at the agent at the last contact"`
	QueueBytesMax int64      `json:"queue_bytes_max,omitempty"`
	Dropped       uint64     `json:"dropped" doc:"messages dropped because the queue was full"`
	Damaged       uint64     `json:"damaged" doc:"queue records that could not be read"`
	Losses        []SiteLoss `json:"losses,omitempty" doc:"the latest losses, oldest first"`
	Problems      []string   `json:"problems,omitempty" doc:"faults that the agent reports"`
	Alerts        []string   `json:"alerts,omitempty" doc:"causes of the site's open alerts"`
}

// SiteLoss describes data that an agent acknowledged but cannot deliver.
type SiteLoss struct {
	Reason   string `json:"reason" doc:"dropped, damaged, refused or rolled_back"`
	Records  uint64 `json:"records"`
	Messages uint64 `json:"messages,omitempty" doc:"omitted if unknown"`
	From     Time   `json:"from,omitempty"`
	To       Time   `json:"to,omitempty"`
	Detail   string `json:"detail,omitempty"`
}

// SiteList is the response of GET /api/v1/sites.
type SiteList struct {
	Sites []Site `json:"sites"`
}

// SiteCodeRequest asks for an enrollment code.
type SiteCodeRequest struct {
	Expires string `json:"expires,omitempty" doc:"validity of the code; default 24h"`
	Cluster string `json:"cluster,omitempty" doc:"HOST[:PORT] at which the agent reaches the shared port; default: the cluster's endpoint, or all reachable nodes"`
}

// SiteRequest is the body of POST /api/v1/sites.
type SiteRequest struct {
	ID string `json:"id"`
	SiteSettings
	SiteCodeRequest
}

// SiteEnrollment has the arguments of sluice-edge enroll.
type SiteEnrollment struct {
	Site     string `json:"site"`
	Code     string `json:"code" doc:"single-use claim code; it is not shown again"`
	Expires  Time   `json:"expires"`
	Cluster  string `json:"cluster"`
	CASHA256 string `json:"ca_sha256,omitempty" doc:"fingerprint of the last certificate that the shared port presents; omitted for a public CA"`
	Command  string `json:"command" doc:"the command to run on the gateway"`
}
