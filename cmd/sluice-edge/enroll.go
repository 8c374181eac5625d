package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/edge/identity"
	"github.com/sluice-iot/sluice/internal/edge/uplink"
)

func enrollCommand(flags *flag.FlagSet) action {
	var e identity.Enrollment
	flags.Func("cluster", "Comma-separated `addresses` of the cluster's shared port, as HOST[:443]", func(list string) error {
		for item := range strings.SplitSeq(list, ",") {
			address, err := uplink.ParseAddress(item)
			if err != nil {
				return err
			}
			e.Addresses = append(e.Addresses, address)
		}
		return nil
	})
	flags.Func("ca", "PEM `file` of the CA that issued the cluster's certificate (default: the system's CAs)", func(path string) error {
		data, err := os.ReadFile(path)
		if err == nil {
			e.CA, err = identity.ParseCA(data)
		}
		return err
	})
	flags.StringVar(&e.Code, "code", "", "Claim `code` (default: $SLUICE_EDGE_CODE)")
	flags.StringVar(&e.Fingerprint, "ca-sha256", "", "SHA-256 `fingerprint` of that CA, if the cluster presents it")
	flags.StringVar(&e.Proxy, "proxy", "", "`URL` of an HTTP proxy, also for the uplink (default: $HTTPS_PROXY)")
	dir := dataFlag(flags)
	e.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		return uplink.Dial(ctx, address, e.Proxy, time.Now())
	}
	return func(ctx context.Context) (err error) {
		e.Code = strings.TrimSpace(cmp.Or(e.Code, os.Getenv("SLUICE_EDGE_CODE")))
		if e.Code == "" || len(e.Addresses) == 0 {
			return usageError{errors.New("--cluster and --code are required: `sluice gateway create ID` prints the whole command")}
		}
		if e.Proxy == "" { // the service does not have the environment of this shell
			if e.Proxy, err = uplink.EnvironmentProxy(e.Addresses[0]); err != nil {
				return err
			}
		}
		previous, _ := identity.Load(*dir) // a damaged identity is replaced too
		if err := e.Run(ctx, *dir); err != nil {
			return err
		}
		fmt.Printf("Enrolled as site %s.\n", e.Site)
		if previous != nil && previous.Site != e.Site {
			fmt.Printf("This gateway was site %s. Its queue is kept. Restart the agent.\n", previous.Site)
		}
		return nil
	}
}
