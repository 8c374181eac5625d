//go:build deploy && linux

package aws

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// instance is a systemd in namespaces of its own.
type instance struct {
	id, node, dir, cgroup string
	userData              string
	init                  *exec.Cmd
	stopped               sync.Once
}

// userDataUnit stands in for cloud-init.
const userDataUnit = `[Service]
Type=oneshot
RemainAfterExit=true
ExecStart=/bin/bash /user-data
`

func (c *cloud) boot(q call) error {
	script, err := base64.StdEncoding.DecodeString(q.Get("UserData"))
	if err != nil {
		return err
	}
	i := &instance{id: q.field("instanceId"), userData: string(script)}
	i.node = regexp.MustCompile(`NODE='(\w+)/`).FindStringSubmatch(i.userData)[1]
	i.dir, i.cgroup = filepath.Join(c.dir, i.id), filepath.Join(c.dir, "cgroup", "sluice-drill-"+i.id)
	// The role's name stands in for its credentials.
	role := cmp.Or(q.Get("IamInstanceProfile.Name"), "none")
	for path, content := range map[string]string{
		"console": "", "dev/disk/by-id/.keep": "", "files/console": "", "files/user-data": i.userData, "files/rds-ca.pem": c.database.authority(),
		"files/etc/systemd/system/user-data.service":  userDataUnit,
		"files/etc/systemd/system/service.d/all.conf": fmt.Sprintf("[Service]\nStandardOutput=append:/console\nEnvironment=PATH=/usr/sbin:%s AWS_EC2_METADATA_DISABLED=true AWS_ENDPOINT_URL=http://%s:%s AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=test\n", os.Getenv("PATH"), c.edge, instancePort, role),
	} {
		path = filepath.Join(i.dir, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
			return err
		}
	}
	if err := os.Mkdir(i.cgroup, 0o755); err != nil {
		return err
	}
	i.init = exec.Command("bash", "-c", `echo 0 >"$2/cgroup.procs" && exec unshare --cgroup --mount ./instance.sh "$1" >>"$1/console" 2>&1`, "-", i.dir, i.cgroup)
	i.init.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC}
	if err := i.init.Start(); err != nil {
		return err
	}
	c.mu.Lock()
	c.instances[i.id] = i
	c.booted++
	link := "i" + strconv.Itoa(c.booted)
	c.mu.Unlock()
	_, err = shell(`ip link add "$1" type veth peer name eth0 netns "$2"; ip link set "$1" master vpc up
		nsenter -t "$2" -n sh -ec "ip link set lo up; echo 1 >/proc/sys/net/ipv4/conf/eth0/arp_notify; ip address add $3/16 dev eth0; ip link set eth0 up"`,
		link, strconv.Itoa(i.init.Process.Pid), cmp.Or(q.Get("PrivateIpAddress"), q.Get("NetworkInterface.1.PrivateIpAddress")))
	return err
}

// stop shuts the instance down, or cuts its power.
func (i *instance) stop(cut bool) {
	const halt = syscall.Signal(34 + 3) // SIGRTMIN+3
	i.stopped.Do(func() {
		i.init.Process.Signal(map[bool]os.Signal{true: syscall.SIGKILL, false: halt}[cut])
		// EC2, too, cuts the power of one that does not shut down.
		defer time.AfterFunc(2*time.Minute, func() { i.init.Process.Kill() }).Stop()
		i.init.Wait()
		shell(`find "$1" -depth -type d -delete; rm -rf "$2/upper"`, i.cgroup, i.dir)
	})
}

func (i *instance) console() string {
	text, _ := os.ReadFile(filepath.Join(i.dir, "console"))
	return string(text)
}

// run runs a script as root of the instance.
func (i *instance) run(script string) (string, error) {
	return shell(`nsenter -t "$1" --mount --net --pid env -i PATH="$PATH" bash -euc "$2"`, strconv.Itoa(i.init.Process.Pid), script)
}

func (c *cloud) stop(id string, terminate bool) error {
	c.mu.Lock()
	i := c.instances[id]
	if terminate {
		delete(c.instances, id)
	} else if i != nil {
		c.stops = append(c.stops, i.node)
	}
	c.mu.Unlock()
	if i != nil {
		i.stop(terminate)
	}
	return nil
}

func (c *cloud) running() []*instance {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.instances), func(a, b *instance) int { return cmp.Compare(a.node, b.node) })
}

// takeStops returns the nodes that were stopped since the last call.
func (c *cloud) takeStops() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	stops := strings.Join(c.stops, " ")
	c.stops = nil
	return stops
}

// createVolume makes a loop device that lasts for as long as this process has it open.
func (c *cloud) createVolume(id string) error {
	device, err := shell(`truncate -s 4G "$1"; losetup --find --show "$1"; rm "$1"`, filepath.Join(os.TempDir(), id))
	if err != nil {
		return err
	}
	f, err := os.Open(device)
	_, detach := shell(`losetup --detach "$1"`, device)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.volumes[id] = f
	return errors.Join(err, detach)
}

func (c *cloud) attach(volume, id string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, err := shell(`cp -a "$1" "$2/dev/nvme1n1"; ln -s ../../nvme1n1 "$2/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_${3/-/}"`,
		c.volumes[volume].Name(), c.instances[id].dir, volume)
	return err
}
