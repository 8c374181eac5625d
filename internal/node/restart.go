package node

import (
	"errors"
	"fmt"
)

// errRestart is wrapped by what ends a run of a sound node that begins again in its process, as the same
// incarnation. That is done where it is simpler than to change what the node is made of while it runs.
var errRestart = errors.New("the node is restarting")

// errDrainEnded ends the run of a drained node that is to be used again. Drained, it has no client and
// leads nothing, so that a restart costs nobody anything, and there is one way in which a node begins to
// serve.
var errDrainEnded = fmt.Errorf("drain cancelled: %w", errRestart)

// nextRun says what follows a run that ended with err: another one, which begins with the damage that
// this one has found, or none.
func (d *damages) nextRun(err error) (damage error, again bool) {
	if errors.Is(err, errRestart) {
		return nil, true
	}
	var found *damageError
	if !errors.As(err, &found) {
		return nil, false
	}
	d.note(damageKind(found), found.cause.Error())
	return found, true
}
