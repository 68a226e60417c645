# shellcheck shell=bash disable=SC2154 # try.sh sets the variables
# The steps of try.sh for scheduled backups. They need the running node of one_node.

back_up_to() {
  in_debian sh -c "echo BACKUP_TO=$1 > /etc/envoy-control-plane/node.env"
  in_debian systemctl restart envoy-control-plane
}

has_backup() { [[ -n "$(in_debian ls "$1/")" ]]; }
cluster_says() { in_debian ecpctl cluster | grep "$1" >/dev/null; }

backups_steps() {
  step "scheduled backups go to the unit's directory by default"
  eventually has_backup "$backups"
  in_debian test ! -e "$data/scheduled-backups" || fail "the data directory has backups"
  in_debian find "$backups/" -type f -delete

  step "scheduled backups to another directory work after following the error's advice"
  local dropins=/etc/systemd/system/envoy-control-plane.service.d
  in_debian mkdir /srv/backups
  back_up_to /srv/backups
  eventually cluster_says "read-only file system.* $backups.*ReadWritePaths=/srv/backups"
  in_debian install -d -g backup -m 770 /srv/backups
  in_debian mkdir "$dropins"
  printf '[Service]\nReadWritePaths=/srv/backups\nSupplementaryGroups=backup\n' > "$work/debian$dropins/backups.conf"
  in_debian systemctl daemon-reload
  back_up_to /srv/backups
  eventually has_backup /srv/backups
  in_debian rm -r "$dropins"
  in_debian systemctl daemon-reload

  step "scheduled backups to the unit's directory"
  back_up_to "$backups"
  eventually has_backup "$backups"
  ! in_debian setpriv --reuid 65534 --regid 65534 --clear-groups ls "$backups/" >/dev/null 2>&1 || fail "others can read the backups"
  in_debian rm /etc/envoy-control-plane/node.env
}
