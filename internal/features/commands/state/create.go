package state

import (
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
)

// Create gives a device a command on behalf of another component of the shard. spec must pass Check. An entry may create only
// one command per device, because its serial number orders them.
func (s *State) Create(at device.At, spec *Spec, id string, timeout time.Duration) error {
	switch s.create(at, spec, id, timeout.Microseconds()) {
	case Different:
		return fmt.Errorf("another command has the id %s", spec.ID)
	case QueueFull:
		return fmt.Errorf("the device already has %d open commands", OpenMax)
	case ShardFull:
		return errors.New("the shard has no room for more commands")
	case NoMemory:
		return device.ErrNoMemory
	case Retired:
		return errors.New("the device is retired")
	default:
		return nil
	}
}
