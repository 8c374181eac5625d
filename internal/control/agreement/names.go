package agreement

import (
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/store/postgres"
)

// Stores in the words of meta.SetStore. Behind database stands what postgres.Identity says.
const (
	Files    = "files"
	database = "database "
)

// Same compares two stores by what they are.
func Same(a, b string) bool {
	x, isX := strings.CutPrefix(a, database)
	y, isY := strings.CutPrefix(b, database)
	return isX == isY && (isX && postgres.SameDatabase(x, y) || a == b)
}

// Database returns the name of the store with a postgres.Identity.
func Database(identity string) string { return database + identity }

// Describe names a store in a message.
func Describe(s string) string {
	identity, ok := strings.CutPrefix(s, database)
	if !ok {
		return "files on the nodes"
	}
	parts := append(strings.Split(identity, "/"), "", "")
	return fmt.Sprintf("database %s, schema %s, on the PostgreSQL server with system identifier %s", parts[1], parts[2], parts[0])
}
