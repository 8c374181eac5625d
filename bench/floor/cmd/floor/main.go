// Command floor is one node of package floor. sluice bench compare --systems floor starts three.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"

	"github.com/sluice-iot/sluice/bench/floor"
)

func main() {
	path := flag.String("c", "", "file with the configuration, as JSON")
	flag.Parse()
	var cfg floor.Config
	b, err := os.ReadFile(*path)
	if err == nil {
		err = json.Unmarshal(b, &cfg)
	}
	if err == nil {
		err = floor.Serve(cfg)
	}
	fmt.Fprintln(os.Stderr, "floor:", err)
	os.Exit(1)
}
