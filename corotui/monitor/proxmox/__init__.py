"""The state of Proxmox VE: its file system at /etc/pve, and the guests of its HA manager."""
