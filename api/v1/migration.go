package v1

// MigrationPhase is the state of a migration from the embedded store to a database.
type MigrationPhase string

// The phases, in their order. A migration can fail or be cancelled before MigrationRestarting.
const (
	MigrationNone       MigrationPhase = "none"
	MigrationCopying    MigrationPhase = "copying"
	MigrationVerifying  MigrationPhase = "verifying"
	MigrationSwitching  MigrationPhase = "switching"
	MigrationRestarting MigrationPhase = "restarting"
	MigrationDone       MigrationPhase = "done"
	MigrationFailed     MigrationPhase = "failed"
	MigrationCancelled  MigrationPhase = "cancelled"
)

// MigrationRequest starts or updates a migration.
type MigrationRequest struct {
	URL     string `json:"url,omitempty" maxLength:"4096" doc:"postgres:// URL of an empty database or schema; default: store.database"`
	Confirm bool   `json:"confirm,omitempty" doc:"switch even if rows are refused or overdue"`
}

// Migration describes the latest migration.
type Migration struct {
	Phase     MigrationPhase `json:"phase" doc:"none, copying, verifying, switching, restarting, done, failed or cancelled"`
	Target    string         `json:"target,omitempty"`
	StoredURL bool           `json:"stored_url,omitempty" doc:"nodes without store.database use the URL of the request"`
	MigrationTotals
	Verified          *MigrationCheck `json:"verified,omitempty"`
	Waiting           string          `json:"waiting,omitempty" doc:"the current obstacle"`
	NeedsConfirmation bool            `json:"needs_confirmation,omitempty" doc:"a request with confirm removes the obstacle"`
	Failure           string          `json:"failure,omitempty"`
}

// MigrationTotals counts the work of a migration.
type MigrationTotals struct {
	CopiedRows    uint64 `json:"copied_rows" doc:"rows of the files; a rollup has up to six"`
	RemainingRows uint64 `json:"remaining_rows"`
	Readings      uint64 `json:"readings" doc:"stored in the database"`
	Rollups       uint64 `json:"rollups" doc:"stored in the database"`
	Duplicates    uint64 `json:"duplicates" doc:"readings that the files had twice"`
	Refused       uint64 `json:"refused" doc:"rows that became dead letters"`
	Overdue       uint64 `json:"overdue" doc:"late readings that the database will delete, because it applies store.retention to their own time"`
}

// MigrationCheck is the result of comparing the database with the files. Both had these contents.
type MigrationCheck struct {
	Readings uint64 `json:"readings"`
	Rollups  uint64 `json:"rollups"`
	Digest   string `json:"digest"`
}
