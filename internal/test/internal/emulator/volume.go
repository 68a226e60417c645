//go:build linux

package emulator

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// tokenSeconds is the lifetime of service account tokens, which are not renewed.
const tokenSeconds = 7 * 24 * 60 * 60

// volume is a directory that containers can mount.
type volume struct {
	dir string
	// files has the contents that the kubelet has written, by name.
	files map[string]string
}

// Volume returns the directory of a volume other than a claim.
func (p *Pod) Volume(name string) string { return filepath.Join(p.dir, "volume-"+name) }

// RenewCSIVolumes asks the CSI driver for new files.
func (p *Pod) RenewCSIVolumes() error {
	for _, v := range p.Spec.Volumes {
		if v.CSI == nil {
			continue
		}
		files, err := p.cluster.options.CSI(p.Pod, v.CSI)
		if err != nil {
			return err
		}
		if err := p.project(p.Volume(v.Name), files); err != nil {
			return err
		}
	}
	return nil
}

// syncVolumes creates the pod's volumes, and updates those whose Secret or ConfigMap has changed.
func (p *Pod) syncVolumes(ctx context.Context) error {
	for i := range p.Spec.Volumes {
		if err := p.syncVolume(ctx, &p.Spec.Volumes[i]); err != nil {
			return fmt.Errorf("volume %s: %w", p.Spec.Volumes[i].Name, err)
		}
	}
	return nil
}

func (p *Pod) syncVolume(ctx context.Context, spec *corev1.Volume) error {
	v := p.volumes[spec.Name]
	if v == nil {
		v = &volume{dir: p.Volume(spec.Name)}
		if source := spec.PersistentVolumeClaim; source != nil {
			claim, err := p.cluster.client.CoreV1().PersistentVolumeClaims(p.Namespace).Get(ctx, source.ClaimName, metav1.GetOptions{})
			if err != nil {
				return err
			}
			v.dir = filepath.Join(p.cluster.scratch, string(claim.UID)) // outlives the pod
		}
		if err := errors.Join(os.MkdirAll(v.dir, 0o755), os.Chmod(v.dir, 0o777)); err != nil {
			return err
		}
		p.volumes[spec.Name] = v
	}
	files, err := p.volumeFiles(ctx, spec, v.files)
	if err != nil || maps.Equal(files, v.files) {
		return err
	}
	if err := p.project(v.dir, files); err != nil {
		return err
	}
	v.files = files
	return nil
}

// volumeFiles returns the files that a volume should have. It keeps the tokens and certificates
// among the current ones.
func (p *Pod) volumeFiles(ctx context.Context, v *corev1.Volume, current map[string]string) (map[string]string, error) {
	switch {
	case v.CSI != nil && current == nil && p.cluster.options.CSI != nil:
		return p.cluster.options.CSI(p.Pod, v.CSI)
	case v.ConfigMap != nil:
		data, err := p.configMap(v.ConfigMap.Name, v.ConfigMap.Optional)
		return selectKeys(data, v.ConfigMap.Items), err
	case v.Secret != nil:
		data, err := p.secret(v.Secret.SecretName, v.Secret.Optional)
		return selectKeys(data, v.Secret.Items), err
	case v.Projected == nil:
		return current, nil
	}
	files := map[string]string{}
	for _, source := range v.Projected.Sources {
		more, err := p.projectedFiles(ctx, source, current)
		if err != nil {
			return nil, err
		}
		maps.Copy(files, more)
	}
	return files, nil
}

func (p *Pod) projectedFiles(ctx context.Context, source corev1.VolumeProjection, current map[string]string) (map[string]string, error) {
	switch {
	case source.Secret != nil:
		data, err := p.secret(source.Secret.Name, source.Secret.Optional)
		return selectKeys(data, source.Secret.Items), err
	case source.ConfigMap != nil:
		data, err := p.configMap(source.ConfigMap.Name, source.ConfigMap.Optional)
		return selectKeys(data, source.ConfigMap.Items), err
	case source.DownwardAPI != nil:
		item := source.DownwardAPI.Items[0]
		value, err := p.field(item.FieldRef.FieldPath)
		return map[string]string{item.Path: value}, err
	case source.ServiceAccountToken != nil:
		name := source.ServiceAccountToken.Path
		if current[name] != "" {
			return map[string]string{name: current[name]}, nil
		}
		request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{ExpirationSeconds: new(int64(tokenSeconds))}}
		token, err := p.cluster.client.CoreV1().ServiceAccounts(p.Namespace).CreateToken(ctx, p.Spec.ServiceAccountName, request, metav1.CreateOptions{})
		if err != nil {
			return nil, err
		}
		return map[string]string{name: token.Status.Token}, nil
	}
	return nil, fmt.Errorf("the emulator does not support the source %v", source)
}

func selectKeys(data map[string]string, items []corev1.KeyToPath) map[string]string {
	if len(items) == 0 {
		return data
	}
	files := map[string]string{}
	for _, item := range items {
		if text, ok := data[item.Key]; ok {
			files[item.Path] = text
		}
	}
	return files
}

// project replaces all files of a volume atomically, as a kubelet does: they are links into a
// directory behind the link "..data". With an fsGroup, only that group can read them.
func (p *Pod) project(dir string, files map[string]string) error {
	group, mode := *cmp.Or(p.Spec.SecurityContext.FSGroup, new(int64)), os.FileMode(0o644)
	if group != 0 {
		mode = 0o640
	}
	version := ".." + rand.Text()
	err := os.Mkdir(filepath.Join(dir, version), 0o755)
	for name, text := range files {
		file := filepath.Join(dir, version, name)
		err = errors.Join(err, os.WriteFile(file, []byte(text), mode))
		if os.Geteuid() == 0 {
			err = errors.Join(err, os.Chown(file, 0, int(group)))
		}
		if linkErr := os.Symlink("..data/"+name, filepath.Join(dir, name)); !errors.Is(linkErr, os.ErrExist) {
			err = errors.Join(err, linkErr)
		}
	}
	next := filepath.Join(dir, "..next")
	return errors.Join(err, os.Symlink(version, next), os.Rename(next, filepath.Join(dir, "..data")))
}
