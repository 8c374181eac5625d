package notifycmd

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/alerts/notify"
)

func TestEveryTypeOfReceiverHasACommand(t *testing.T) {
	var commands []string
	for field := range reflect.TypeFor[setCmd]().Fields() {
		commands = append(commands, strings.ToLower(field.Name))
	}
	slices.Sort(commands)
	if want := slices.Sorted(slices.Values(notify.Types())); !slices.Equal(commands, want) {
		t.Errorf("notify set has the commands %q, want %q", commands, want)
	}
}
