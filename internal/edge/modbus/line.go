package modbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	mb "github.com/simonvetter/modbus"

	"github.com/sluice-iot/sluice/internal/retry"
)

const (
	frameBitsMax  = 256 * 11 // the longest RTU frame, with start, parity and stop bits
	busyDelay     = 100 * time.Millisecond
	descriptorMax = 1000 // the serial library uses select(2), and panics from descriptor 1024 on
)

// line is the connection to a server or serial port. It opens on demand.
type line struct {
	scheme, target             string
	timeout                    time.Duration
	connectDelay, requestDelay time.Duration
	client                     *mb.ModbusClient

	isOpen     bool
	lock       *os.File // of a serial port
	quietUntil time.Time
}

// openError is a failure of the line, and so of all its units.
type openError struct{ error }

func newLine(logger *slog.Logger, c Config) (l *line, err error) {
	l = &line{timeout: cmp.Or(c.Timeout.Duration, defaultTimeout), connectDelay: c.ConnectDelay.Duration, requestDelay: c.RequestDelay.Duration}
	if l.scheme, l.target, err = parseAddress(c.Address); err != nil {
		return nil, err
	}
	baudRate := cmp.Or(c.BaudRate, defaultBaudRate)
	if l.scheme == schemeSerial {
		l.timeout += frameBitsMax * time.Second / time.Duration(baudRate)
	}
	l.client, err = mb.NewClient(&mb.ClientConfiguration{
		URL: l.scheme + "://" + l.target, Timeout: l.timeout, Logger: slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		Speed: uint(baudRate), DataBits: 8, Parity: parities[strings.ToLower(c.Parity)], StopBits: uint(cmp.Or(c.StopBits, 1)),
	})
	return l, err
}

func (l *line) open(ctx context.Context) (err error) {
	if l.isOpen {
		return nil
	}
	if l.scheme == schemeSerial {
		err = l.lockPort()
	}
	if err == nil {
		err = l.client.Open()
	}
	if err != nil {
		l.close()
		return openError{err}
	}
	l.isOpen = true
	return retry.Sleep(ctx, l.connectDelay)
}

// lockPort excludes other clients, which would receive each other's responses.
func (l *line) lockPort() (err error) {
	l.lock, err = os.OpenFile(l.target, os.O_RDONLY|syscall.O_NOCTTY|syscall.O_NONBLOCK, 0)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errors.New("the serial port does not exist; check that the adapter is plugged in")
	case errors.Is(err, fs.ErrPermission):
		return errors.New("permission denied; add the agent's user to the group of the serial port, usually dialout")
	case err != nil:
		return err
	case l.lock.Fd() > descriptorMax:
		return fmt.Errorf("cannot open a serial port while more than %d files and connections are open", descriptorMax)
	case syscall.Flock(int(l.lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil:
		return errors.New("the serial port is in use by another program or another entry of the configuration")
	}
	return nil
}

func (l *line) close() {
	if l.isOpen {
		l.client.Close()
	}
	if l.lock != nil {
		l.lock.Close()
	}
	l.isOpen, l.lock = false, nil
}

// discardInput drops late RTU responses. Modbus TCP recognizes them by their transaction ID.
func (l *line) discardInput() {
	if l.scheme != schemeTCP {
		l.close()
	}
}

// read returns two bytes per address. It retries once after noise, a busy device or a connection closed while idle.
func (l *line) read(ctx context.Context, unit uint8, r request) ([]byte, error) {
	data, err := l.attempt(ctx, unit, r)
	switch {
	case err == mb.ErrServerDeviceBusy:
		l.pause(busyDelay)
	case err == nil, err == mb.ErrRequestTimedOut, isRejection(err), isUnavailable(err), errors.As(err, &openError{}):
		return data, err
	}
	return l.attempt(ctx, unit, r)
}

func (l *line) attempt(ctx context.Context, unit uint8, r request) ([]byte, error) {
	if err := cmp.Or(retry.Sleep(ctx, time.Until(l.quietUntil)), ctx.Err()); err != nil {
		return nil, err
	}
	if err := l.open(ctx); err != nil {
		return nil, err
	}
	data, err := l.exchange(unit, r)
	l.pause(0)
	if isGarbled(err) && l.scheme != schemeTCP {
		l.pause(l.timeout) // the real response may still arrive
	}
	if err != nil && !isRejection(err) && !isUnavailable(err) {
		l.close()
	}
	return data, err
}

func (l *line) pause(d time.Duration) { l.quietUntil = time.Now().Add(max(d, l.requestDelay)) }

func (l *line) exchange(unit uint8, r request) ([]byte, error) {
	if err := l.client.SetUnitId(unit); err != nil {
		return nil, err
	}
	address, count := r.span()
	readBits := l.client.ReadCoils
	switch r[0].table {
	case holdingRegisters:
		return l.client.ReadRawBytes(uint16(address), uint16(2*count), mb.HOLDING_REGISTER)
	case inputRegisters:
		return l.client.ReadRawBytes(uint16(address), uint16(2*count), mb.INPUT_REGISTER)
	case discreteInputs:
		readBits = l.client.ReadDiscreteInputs
	}
	bits, err := readBits(uint16(address), uint16(count))
	data := make([]byte, 2*len(bits))
	for i, set := range bits {
		if set {
			data[2*i+1] = 1
		}
	}
	return data, err
}

// isRejection reports whether err is an exception that may depend on the requested addresses. The library has no error
// value for vendor-specific exceptions.
func isRejection(err error) bool {
	return slices.Contains([]error{mb.ErrIllegalFunction, mb.ErrIllegalDataAddress, mb.ErrIllegalDataValue, mb.ErrServerDeviceFailure, mb.ErrMemoryParityError}, err) ||
		err != nil && strings.HasPrefix(err.Error(), "unknown exception code")
}

// isUnavailable reports whether err is an exception that concerns the whole unit.
func isUnavailable(err error) bool {
	return slices.Contains([]error{mb.ErrServerDeviceBusy, mb.ErrAcknowledge, mb.ErrGWPathUnavailable, mb.ErrGWTargetFailedToRespond}, err)
}

func isGarbled(err error) bool {
	return slices.Contains([]error{mb.ErrBadCRC, mb.ErrShortFrame, mb.ErrProtocolError, mb.ErrBadUnitId}, err)
}

// explain adds the usual causes to the failure of a unit.
func (l *line) explain(err error) error {
	hint := "check unit_id and timeout, and whether the server expects tcp:// or rtuovertcp://"
	if l.scheme == schemeSerial {
		hint = "check unit_id, baud_rate, parity, timeout and the wiring"
	}
	switch {
	case err == mb.ErrRequestTimedOut:
		return errors.New("no response; " + hint)
	case isGarbled(err):
		return errors.New("invalid response; " + hint)
	}
	return err
}
