package docker

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/quorumlock/redlock/internal/padding"
)

const (
	// LocalImage is the tag of the image that EnsureImage builds.
	LocalImage = "redlock-redis:local"
	// contentLabel holds a hash of the image's files and configuration, by which an outdated image is recognised.
	contentLabel = "io.quorumlock.redlock.content"
	binDir       = "/usr/local/bin"
	// shell is in the image because docker/compose-cluster.yaml starts its servers with a script.
	shell = "/bin/sh"
	// redisUser owns /data, as in the official images: nothing in the container
	// needs root, and a volume can be moved between the images.
	redisUser = 999
)

// EnsureImage ensures that the server image is available to the Docker daemon and returns its name. The default is
// [LocalImage]. If the REDLOCK_IMAGE environment variable is set, EnsureImage uses that image instead and pulls it if
// necessary.
//
// LocalImage is built from /bin/sh, the redis-server and redis-cli binaries on PATH, and their shared libraries. It is
// rebuilt if those files have changed since an earlier process built it. Building requires a Linux host with the same
// architecture as the daemon. If the local files cannot be used, an existing LocalImage is used unchanged. A failed
// build leaves no image behind.
func EnsureImage(ctx context.Context) (string, error) {
	image := padding.Trim(os.Getenv("REDLOCK_IMAGE"))
	if image == "" {
		return LocalImage, build(ctx, LocalImage)
	}
	// The command inspect accepts a digest or an ID as well as a tag.
	if runDocker(ctx, "image", "inspect", "--format", "{{.Id}}", image) != nil {
		if _, err := dockerWithoutTimeout(ctx, nil, "pull", "--quiet", image); err != nil {
			return "", fmt.Errorf("REDLOCK_IMAGE=%s is not available locally and could not be pulled: %w", image, err)
		}
	}
	return image, nil
}

// build creates the image unless it is up to date. It imports a root file system, because a Dockerfile would depend on
// one of Docker's two builders.
func build(ctx context.Context, tag string) error {
	wanted, hostErr := hostImage()
	list := []string{"images", "--quiet", tag}
	if hostErr == nil {
		list = append(list, "--filter", "label="+contentLabel+"="+wanted.contentHash)
	}
	if have, err := docker(ctx, list...); err != nil || have != "" {
		return err
	}
	if hostErr != nil {
		return fmt.Errorf("docker: cannot build image %s from the local Redis binaries: %w;"+
			" set REDLOCK_IMAGE to an image from a registry, such as redis:7.4", tag, hostErr)
	}
	args := []string{"import", "--change", "LABEL " + contentLabel + "=" + wanted.contentHash}
	for _, line := range wanted.config {
		args = append(args, "--change", line)
	}
	_, err := dockerWithoutTimeout(ctx, bytes.NewReader(wanted.rootfs), append(args, "-", tag)...)
	return err
}

// image is the input of docker import.
type image struct {
	// rootfs is a tar archive of the root file system.
	rootfs []byte
	// config holds Dockerfile instructions.
	config []string
	// contentHash is a hash of rootfs and config.
	contentHash string
}

// hostImage returns the image that is built from this machine's files. It is cached, because reading the files would
// add noticeably to the second that a fleet needs to start.
var hostImage = sync.OnceValues(readImage)

// readImage packs redis-server, redis-cli, the shell and the libraries that they load. The entry point is redis-server,
// so a container needs only flags as its command, as with the official images of Redis and Valkey.
func readImage() (image, error) {
	if runtime.GOOS != "linux" {
		return image{}, fmt.Errorf("the binaries are built for %s, not Linux", runtime.GOOS)
	}
	// files maps each path in the image to a path on this machine.
	files := map[string]string{}
	libs := map[string]bool{}
	for _, name := range []string{"redis-server", "redis-cli", shell} {
		hostPath, lookErr := exec.LookPath(name)
		needs, err := libraries(hostPath)
		if err := cmp.Or(lookErr, err); err != nil {
			return image{}, err
		}
		if !path.IsAbs(name) {
			name = path.Join(binDir, name)
		}
		files[name] = hostPath
		for _, lib := range needs {
			files[lib] = lib
			libs[path.Dir(lib)] = true
		}
	}
	rootfs, err := pack(files)
	i := image{rootfs: rootfs, config: []string{
		"ENV PATH=" + binDir,
		"ENV LD_LIBRARY_PATH=" + strings.Join(slices.Sorted(maps.Keys(libs)), ":"),
		fmt.Sprintf("USER %d:%[1]d", redisUser),
		"VOLUME /data",
		"WORKDIR /data",
		"EXPOSE 6379",
		`ENTRYPOINT ["redis-server"]`,
	}}
	i.contentHash = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(rootfs, i.config)))
	return i, err
}

// lddLibraryPath matches the paths in the output of ldd. It skips the vDSO, which the kernel provides:
//
//	linux-vdso.so.1 (0x00007f59d183b000)
//	libm.so.6 => /lib/x86_64-linux-gnu/libm.so.6 (0x00007f59d173a000)
//	/lib64/ld-linux-x86-64.so.2 (0x00007f59d183d000)
var lddLibraryPath = regexp.MustCompile(`(/\S+) \(0x`)

// libraries lists the shared libraries of an executable, including the dynamic loader. A static executable has none.
func libraries(program string) (libs []string, err error) {
	out, err := exec.Command("ldd", program).CombinedOutput()
	output := string(bytes.TrimSpace(out))
	static := strings.Contains(output, "not a dynamic executable") || strings.Contains(output, "statically linked")
	if !static && (err != nil || strings.Contains(output, "not found")) {
		return nil, errors.Join(fmt.Errorf("ldd %s: %s", program, output), err)
	}
	for _, match := range lddLibraryPath.FindAllStringSubmatch(output, -1) {
		libs = append(libs, match[1])
	}
	return libs, nil
}

// pack returns the image's root file system as a tar archive. It stores the target of a symbolic link under the link's
// name, which is the name that the loader looks for. It stores no modification times, so that the same files give the
// same image.
func pack(files map[string]string) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	err := w.WriteHeader(&tar.Header{Name: "data/", Typeflag: tar.TypeDir, Mode: 0o755, Uid: redisUser, Gid: redisUser})
	for _, name := range slices.Sorted(maps.Keys(files)) {
		data, readErr := os.ReadFile(files[name])
		headErr := w.WriteHeader(&tar.Header{Name: strings.TrimPrefix(name, "/"), Mode: 0o755, Size: int64(len(data))})
		_, writeErr := w.Write(data)
		err = errors.Join(err, readErr, headErr, writeErr)
	}
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}
